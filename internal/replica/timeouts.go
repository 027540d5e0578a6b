package replica

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// leaseFactor lengthens the leader lease at all times. A sudden load delays its own measurement by up
// to one scheduling delay, and a leader that steps down meanwhile causes an election when elections are
// slowest. Followers replace a silent leader regardless of its lease.
const leaseFactor = 4

// Adapt sets raft's timeouts to the configured ones plus what Config.Lag asks for.
//
// A follower allows for itself and its leader, and a candidate for every peer. A leader extends only
// its lease, the time for which it keeps leading without a majority. No grant depends on that lease
// (see round). raft derives the pause between heartbeats from the heartbeat timeout.
func (r *Replica) Adapt() {
	r.configure(func(c *raft.Config) {
		base, extra := r.cfg.Timeouts, r.cfg.Lag.Extra()
		heartbeat := r.heartbeatTimeout() - 2*base.Pause
		c.ElectionTimeout, c.LeaderLeaseTimeout = max(heartbeat, base.Election+2*extra), leaseFactor*base.LeaderLease+extra
		switch left, follows := r.patience(); {
		case r.raft.State() == raft.Leader:
			c.HeartbeatTimeout = max(10*base.Pause, base.Heartbeat)
		case follows && left > 0:
			c.HeartbeatTimeout = heartbeat + 10*base.Pause
		default:
			c.HeartbeatTimeout = heartbeat
		}
	})
}

// heartbeatTimeout returns after how much silence this server suspects its leader.
func (r *Replica) heartbeatTimeout() time.Duration {
	r.mu.Lock()
	leader := r.leader.lately()
	r.mu.Unlock()
	return 2*r.cfg.Timeouts.Pause + r.cfg.Timeouts.Heartbeat + r.cfg.Lag.ExtraFor(leader)
}

// configure changes raft's configuration.
//
// ReloadConfig cannot change the leader lease, although raft reads it anew at every check, and it
// refuses a heartbeat timeout below it. So the configuration is stored directly. If a later version of
// raft keeps it elsewhere, everything but the lease still adapts (TestLiveConfig notices).
func (r *Replica) configure(change func(*raft.Config)) {
	r.configuring.Lock()
	defer r.configuring.Unlock()
	next := r.config
	change(&next)
	reloaded, was := reloadable(next), r.config
	if reloaded == reloadable(was) && next.LeaderLeaseTimeout == was.LeaderLeaseTimeout {
		return
	}
	r.config = next
	live := liveConfig(r.raft)
	if live == nil || next.HeartbeatTimeout < was.HeartbeatTimeout && r.raft.State() != raft.Leader {
		reloaded.ElectionTimeout = max(reloaded.ElectionTimeout, reloaded.HeartbeatTimeout)
		if live != nil { // only a reload restarts a follower's timer, and it needs a valid configuration
			was.LeaderLeaseTimeout = r.cfg.Timeouts.LeaderLease
			live.Store(was)
		}
		if err := r.raft.ReloadConfig(reloaded); err != nil {
			r.log.Debug("reload raft's configuration", "err", err)
		}
	}
	if live != nil {
		live.Store(next)
	}
}

func reloadable(c raft.Config) raft.ReloadableConfig {
	return raft.ReloadableConfig{
		TrailingLogs: c.TrailingLogs, SnapshotInterval: c.SnapshotInterval, SnapshotThreshold: c.SnapshotThreshold,
		HeartbeatTimeout: c.HeartbeatTimeout, ElectionTimeout: c.ElectionTimeout,
	}
}

// liveConfig returns the variable from which r reads its raft.Config, or nil if it has none.
func liveConfig(r *raft.Raft) *atomic.Value {
	field := reflect.ValueOf(r).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return nil
	}
	live := (*atomic.Value)(field.Addr().UnsafePointer())
	if _, ok := live.Load().(raft.Config); !ok {
		return nil
	}
	return live
}

// RequestPreVote implements raft.WithPreVote. A candidate learns from its requests how slow the voters are.
func (t *raftTransport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return t.timed(id, func() error { return t.Transport.RequestPreVote(id, at, q, a) })
}

// RequestVote implements raft.Transport.
func (t *raftTransport) RequestVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return t.timed(id, func() error { return t.Transport.RequestVote(id, at, q, a) })
}

// timed reports the round trip of a successful request to Config.Lag.
func (t *raftTransport) timed(id raft.ServerID, request func() error) error {
	began := time.Now()
	err := request()
	if err == nil {
		t.r.cfg.Lag.Observe(string(id), time.Since(began))
	}
	return err
}
