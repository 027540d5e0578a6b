package failover

import (
	"context"
	"time"
)

// RecordLeaderMessage records a message from the leader of term. The caller drops messages of earlier terms.
func (d *Detector) RecordLeaderMessage(leader string, term uint64) {
	d.mu.Lock()
	d.lastHeard = time.Now()
	d.resetSuspicion(leader, term, d.cfg.Timeout+d.roundTrips(leader, 1))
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

// BeginVote records that Raft has begun to handle a vote request. The caller reports the outcome to the
// function that is returned. A granted vote gives the candidate half the timeout to win.
//
// That period starts when the vote is stored, so slow disks do not restart an election that is
// making progress.
func (d *Detector) BeginVote(candidate string) (done func(granted bool)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.beginVoteLocked(candidate)
}

// beginVoteLocked is BeginVote with d.mu held.
func (d *Detector) beginVoteLocked(candidate string) (done func(granted bool)) {
	d.pendingVotes++
	term := d.term
	return func(granted bool) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.pendingVotes--
		if granted && d.term == term { // otherwise the winner has been heard already
			d.resetSuspicion("", term, d.cfg.Timeout/2+d.roundTrips(candidate, 1))
		}
		d.broadcast()
	}
}

// resetSuspicion ends every suspicion except that of a failed probe, and sets a new deadline for the next message
// of a leader. d.mu is held.
func (d *Detector) resetSuspicion(leader string, term uint64, timeout time.Duration) {
	newLeader := leader != d.leader || term != d.term
	if d.silent || d.crashed || newLeader {
		d.broadcast()
	}
	d.leader, d.term = leader, term
	d.silent, d.refused, d.crashed = false, false, false
	if newLeader {
		d.deferredUntil = time.Time{} // the election that it waited for is over
	}
	d.setDeadline(time.Now().Add(timeout))
}

// setDeadline moves the deadline. d.mu is held.
func (d *Detector) setDeadline(at time.Time) {
	d.deadline, d.timerDue = at, at
	d.timer.Reset(time.Until(at))
}

// watchSilence suspects the leader when its deadline has passed.
func (d *Detector) watchSilence(ctx context.Context) {
	for {
		select {
		case <-d.timer.C:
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
// Messages may be waiting for a process that is short of CPU or was paused, so the deadline is extended
// by a multiple of the scheduling delay. Only the delay of this very moment counts: a remembered one
// would make a server that has recovered hold up the next election (rule 22).
func (d *Detector) checkSilence() (term uint64, silent bool) {
	d.mu.Lock()
	timerDelay := time.Since(d.timerDue)
	d.mu.Unlock()
	allowance := d.cfg.Lag.Allowance(timerDelay)

	d.mu.Lock()
	defer d.mu.Unlock()
	if left := time.Until(d.deadline) + allowance; left > 0 {
		left = min(left, d.heartbeatInterval)
		d.timerDue = time.Now().Add(left)
		d.timer.Reset(left)
		return 0, false
	}
	d.silent = true
	d.broadcast()
	return d.term, true
}

// Silent reports whether the leader is silent, or none has been heard yet.
func (d *Detector) Silent() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.silent
}
