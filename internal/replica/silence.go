package replica

import (
	"slices"
	"time"
)

// raft's follower checks for silence at random intervals, so it takes one to three heartbeat timeouts to
// notice a silent leader, and the leader sends about seven heartbeats per timeout. Here a follower has an
// exact deadline instead, so two heartbeats per second give the same failover time. While the leader is
// heard, raft runs with a long heartbeat timeout. At the deadline, Adapt shortens it, and raft campaigns.

// patience returns the time until this server should campaign, if it follows a leader. Voters grant their
// votes from heartbeatTimeout on, and take turns after that to avoid a split vote.
func (r *Replica) patience() (left time.Duration, follows bool) {
	leader, heard := r.Leader(), r.heard.Load()
	if leader == "" || leader == r.cfg.Self || heard == nil {
		return 0, false
	}
	turn := max(0, slices.Index(r.Members().others(leader), r.cfg.Self))
	stagger := crashStagger + time.Duration(turn)*(crashStagger+r.cfg.Lag.OwnExtra()/2)
	return r.heartbeatTimeout() + stagger - time.Since(*heard), true
}

// watchSilence calls Adapt at the deadline and after each change of leader, until r closes.
func (r *Replica) watchSilence() {
	for r.ctx.Err() == nil {
		change := r.Change()
		if left, follows := r.patience(); follows && left <= 0 {
			r.cfg.Lag.Probe()
		}
		r.Adapt()
		var due <-chan time.Time
		if left, follows := r.patience(); follows {
			due = time.After(max(left, crashPause))
		}
		select {
		case <-due:
		case <-change:
		case <-r.ctx.Done():
		}
	}
}
