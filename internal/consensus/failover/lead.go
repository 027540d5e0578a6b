package failover

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/base/wait"
)

// timeoutsBeforeStepDown is how long a leader keeps leading without a majority, as a multiple of Config.Timeout. No
// grant depends on this period, and followers replace a silent leader regardless. The period is long because a sudden
// load also delays the measurement of that load.
const timeoutsBeforeStepDown = 2

// minStepDownDelay is the lower limit of that period. If the latency suddenly rises to the highest that G9 covers, the
// next response arrives within this time.
const minStepDownDelay = time.Second

// leaderLoop sends heartbeats in every term in which this server leads.
func (d *Detector) leaderLoop(ctx context.Context) {
	var ended uint64 // the latest term for which this server has stopped sending heartbeats
	for ctx.Err() == nil {
		change := d.cfg.Raft.Change()
		if v := d.cfg.Raft.View(); v.Leads && v.Term > ended {
			d.sendHeartbeatsForTerm(ctx, v.Term)
			ended = v.Term
			d.mu.Lock()
			d.failedVotes = 0 // the vote for itself has won, although no leader was heard
			d.mu.Unlock()
			continue
		}
		select {
		case <-change:
		case <-ctx.Done():
		}
	}
}

// sendHeartbeatsForTerm sends heartbeats until term ends, or until this server has lost its majority.
func (d *Detector) sendHeartbeatsForTerm(ctx context.Context, term uint64) {
	commits := commitProgress{lastProgressAt: time.Now()}
	voters := votingTimes{}
	voters.observe(d.cfg.Raft.View())
	for wait.Sleep(ctx, d.untilHeartbeat()) {
		v := d.cfg.Raft.View()
		if !v.Leads || v.Term != term {
			return
		}
		voters.observe(v)
		if !d.keepsMajority(v, voters) {
			d.cfg.Logger.Warn("stepping down: a majority of the voters is unreachable", "term", term)
			d.cfg.Raft.StepDown(term)
			return
		}
		if commits.stalledFor(v) >= d.cfg.Timeout || d.callsStalled() {
			d.probeVoters(v)
		}
		for _, id := range v.Members {
			if id != d.cfg.Self {
				d.startHeartbeat(id, term)
			}
		}
	}
}

// untilHeartbeat returns the time until the next heartbeat. One heartbeat in every second falls on the tick of package
// clock, so that it shares a wake-up with the other periodic work of the process.
func (d *Detector) untilHeartbeat() time.Duration {
	since := clock.SinceTick(time.Now(), time.Second)
	return min(d.heartbeatInterval-since%d.heartbeatInterval, time.Second-since)
}

// keepsMajority reports whether a majority responds to heartbeats and passes its probes.
func (d *Detector) keepsMajority(v View, votingSince votingTimes) bool {
	limit := max(timeoutsBeforeStepDown*d.cfg.Timeout, minStepDownDelay) + d.cfg.Lag.Extra()
	d.mu.Lock()
	defer d.mu.Unlock()
	keeps := d.hasMajority(v, func(id string) bool {
		silence := min(time.Since(votingSince[id]), time.Since(d.peer(id).lastResponse))
		return silence < limit+d.roundTripTime(id, roundTripsPerReconnect) && !d.isUnreachable(id, v.Term)
	})
	if !keeps {
		d.steppedDownAt = time.Now()
	}
	return keeps
}

// startHeartbeat sends a heartbeat, unless the previous one is still in flight.
func (d *Detector) startHeartbeat(id string, term uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.peer(id)
	if p.heartbeatTerm == term {
		return
	}
	p.heartbeatTerm = term
	d.goroutines.Go(func() {
		sent := time.Now()
		peerTerm, err := d.cfg.Peers.Heartbeat(id, term)
		if err == nil {
			d.recordRoundTrip(id, sent) // the next heartbeat measures the path again
		}
		if err == nil && peerTerm > term {
			d.cfg.Raft.StepDown(term)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if p.heartbeatTerm == term {
			p.heartbeatTerm = 0
		}
	})
}

// RecordResponse records that a member has responded to a heartbeat or an append of this server.
func (d *Detector) RecordResponse(id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peer(id).lastResponse = time.Now()
}

// LastResponse returns when a member last responded to this server as its leader, or the zero time.
func (d *Detector) LastResponse(id string) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.peers[id]; p != nil {
		return p.lastResponse
	}
	return time.Time{}
}

// heartbeatGrace is how late the response to a heartbeat may be before IsOverdue reports it. It covers one retransmission by TCP.
const heartbeatGrace = 200 * time.Millisecond

// IsOverdue reports whether a member has missed the latest heartbeat of this server. That is a weak sign of a failure, for
// decisions that cost little if it is wrong. The next heartbeat waits for the response to the previous one, so a distant member
// responds more rarely.
func (d *Detector) IsOverdue(id string) bool {
	limit := d.heartbeatInterval + heartbeatGrace + d.cfg.Lag.Extra()
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.peers[id]
	return p == nil || time.Since(p.lastResponse) > limit+d.roundTripTime(id, 1)
}

// votingTimes holds, by server ID, when the leader first saw each voter in its term. A voter's silence counts from
// then, because a new member can be promoted before it has had the time to respond to a heartbeat.
type votingTimes map[string]time.Time

func (t votingTimes) observe(v View) {
	maps.DeleteFunc(t, func(id string, _ time.Time) bool { return !slices.Contains(v.Voters, id) })
	for _, id := range v.Voters {
		if t[id].IsZero() {
			t[id] = time.Now()
		}
	}
}

// commitProgress tracks how long the commit index has lagged behind the log without moving.
type commitProgress struct {
	commitIndex    uint64
	lastProgressAt time.Time
}

func (c *commitProgress) stalledFor(v View) time.Duration {
	if v.Committed != c.commitIndex || v.Committed >= v.Log.Index {
		c.commitIndex, c.lastProgressAt = v.Committed, time.Now()
	}
	return time.Since(c.lastProgressAt)
}
