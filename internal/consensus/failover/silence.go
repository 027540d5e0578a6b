package failover

import (
	"context"
	"time"
)

// RecordLeaderMessage records a message from the leader of term. The caller drops messages of earlier terms.
func (d *Detector) RecordLeaderMessage(leader string, term uint64) {
	d.mu.Lock()
	d.lastHeard, d.failedVotes = time.Now(), 0
	d.resetSuspicion(leader, term, d.cfg.Timeout)
	d.mu.Unlock()
	if d.callsStalled() {
		d.requestProbe(leader, term)
	}
}

// LastHeard returns when a leader was last heard, or the zero time.
func (d *Detector) LastHeard() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastHeard
}

// BeginVote records that Raft has begun to handle a vote request. The caller must call done with the outcome. If the
// vote is granted, this server waits half of Config.Timeout for the candidate to win.
//
// That period starts when the vote is stored, so slow disks do not restart an election that is
// making progress.
func (d *Detector) BeginVote() (done func(granted bool)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.beginVoteLocked()
}

// beginVoteLocked is BeginVote with d.mu held.
func (d *Detector) beginVoteLocked() (done func(granted bool)) {
	d.pendingVotes++
	term := d.term
	return func(granted bool) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.pendingVotes--
		if granted && d.term == term { // if the term has changed, this server has already heard from the election's winner
			d.resetSuspicion("", term, d.cfg.Timeout/2)
		}
		d.signalChange()
	}
}

// resetSuspicion records the leader and its term, and clears the leader's silent, refused and crashed flags. A failing
// probe stays in effect. The next message from a leader is then due within timeout and a round trip. d.mu is held.
func (d *Detector) resetSuspicion(leader string, term uint64, timeout time.Duration) {
	newLeader := leader != d.leader || term != d.term
	if d.leaderSilent || d.leaderCrashed || newLeader {
		d.signalChange()
	}
	d.leader, d.term = leader, term
	d.leaderSilent, d.leaderRefused, d.leaderCrashed = false, false, false
	if newLeader {
		d.campaignDeferredUntil = time.Time{} // the election for which this server postponed its campaign is over
	}
	d.silenceDeadline = time.Now().Add(timeout)
	d.silenceTimerDue = d.silenceDeadline
	d.silenceTimer.Reset(timeout)
}

// watchSilence suspects the leader when its deadline has passed.
func (d *Detector) watchSilence(ctx context.Context) {
	for {
		select {
		case <-d.silenceTimer.C:
		case <-ctx.Done():
			return
		}
		if term, silent := d.checkSilence(); silent {
			d.cfg.Raft.ForgetLeader(term)
		}
	}
}

// checkSilence decides whether the leader is silent, or sets the timer to check again.
//
// Messages may be waiting for a process that is short of CPU or was paused, so the deadline is extended by a multiple
// of the scheduling delay. Only the current delay is used. With a past delay, a server that has recovered would hold up
// the next election (rule 22).
func (d *Detector) checkSilence() (term uint64, silent bool) {
	d.mu.Lock()
	timerDelay := time.Since(d.silenceTimerDue)
	d.mu.Unlock()
	allowance := d.cfg.Lag.Allowance(timerDelay)

	d.mu.Lock()
	defer d.mu.Unlock()
	// The round trip is added only now, because it may have changed since the last message. A candidate may need the
	// vote of the most distant voter.
	roundTrip := d.roundTripTime(d.leader, 1)
	if d.leader == "" {
		roundTrip = d.longestRoundTrip()
	}
	if left := time.Until(d.silenceDeadline) + roundTrip + allowance; left > 0 {
		left = min(left, d.heartbeatInterval)
		d.silenceTimerDue = time.Now().Add(left)
		d.silenceTimer.Reset(left)
		return 0, false
	}
	d.leaderSilent = true
	if d.leader == "" {
		d.backOffCampaign()
	}
	d.signalChange()
	return d.term, true
}

// Silent reports whether the leader is silent, or none has been heard yet.
func (d *Detector) Silent() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.leaderSilent
}
