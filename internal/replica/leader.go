package replica

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/lease"
)

// leader is who leads, as far as this server knows. Guarded by Replica.mu.
type leader struct {
	id   string          // empty when nobody is known to lead
	last string          // who led before that
	ctx  context.Context // ends when that changes
	end  context.CancelFunc

	outOfTouch bool        // no leader has been known for the time outOfTouch
	late       *time.Timer // calls loseTouch
}

// lately returns who leads or led last: a server whose own disk is slow loses sight of a leader that
// still leads.
func (l leader) lately() string { return cmp.Or(l.id, l.last) }

// outOfTouch is more than an election takes.
const outOfTouch = 3 * time.Second

// OutOfTouch reports whether this server has known no leader for longer than an election takes.
func (r *Replica) OutOfTouch() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leader.outOfTouch
}

// loseTouch ends the operations of those who can ask another server.
func (r *Replica) loseTouch() {
	r.mu.Lock()
	r.leader.outOfTouch = r.leader.id == ""
	r.cancelAndUnlock(context.Canceled, func(o *operation) *async.Task {
		if r.leader.outOfTouch && o.caller == Remote {
			return o.task
		}
		return nil
	})
}

// followLeader keeps r.leader. raft drops observations that nobody takes, so each
// one only says that it is time to look.
func (r *Replica) followLeader() {
	observations := make(chan raft.Observation, 1)
	observer := raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	r.raft.RegisterObserver(observer)
	defer r.raft.DeregisterObserver(observer)
	for {
		_, id := r.raft.LeaderWithID()
		if r.setLeader(string(id)) && id != "" {
			s := r.cfg.Server(string(id))
			r.log.Info("leader changed", "leader", s.Node, "addr", s.Address, "term", r.raft.CurrentTerm())
		}
		select {
		case <-observations:
		case <-r.ctx.Done():
			return
		}
	}
}

// setLeader notes who leads and reports whether that is news. If so, it cancels the attempts under way.
func (r *Replica) setLeader(id string) bool {
	r.mu.Lock()
	if id == r.leader.id {
		r.mu.Unlock()
		return false
	}
	r.leader.end()
	r.leader.id = id
	r.leader.late.Stop()
	if id == "" {
		r.leader.late.Reset(outOfTouch + r.cfg.Lag.Extra())
	} else {
		r.leader.last, r.leader.outOfTouch = id, false
	}
	r.leader.ctx, r.leader.end = context.WithCancel(r.ctx)
	r.broadcast()
	r.cancelAndUnlock(context.Canceled, func(o *operation) *async.Task { return o.attempt })
	return true
}

// Leader returns the id of the server that leads, empty when none is known to.
func (r *Replica) Leader() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leader.id
}

// Serves reports whether this server leads and answers as leader.
func (r *Replica) Serves() bool { return r.serving() != nil }

// Served returns for how long this server has led and answered as leader; 0 when it does
// not.
func (r *Replica) Served() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.led.IsZero() || !r.Serves() {
		return 0
	}
	return time.Since(r.led)
}

// Metrics returns what this server has counted while it led.
func (r *Replica) Metrics() *granter.Metrics { return r.metrics }

// Contact returns when a member last answered this server as its leader, which asks
// several times in a second; zero for never.
func (r *Replica) Contact(id string) time.Time { return r.detector.LastResponse(id) }

// UnreachableLeader returns the ID of the leader if its heartbeats arrive but calls to it fail, and ""
// otherwise.
func (r *Replica) UnreachableLeader() string { return r.detector.UnreachableLeader() }

// Ready waits until this server has a vote, or standby says that it needs none, and
// operations can be carried out, as far as it knows.
func (r *Replica) Ready(ctx context.Context, standby func() bool) error {
	for {
		change := r.Change()
		member, voter := r.Members().Has(r.cfg.Self)
		if id := r.Leader(); member && (voter || standby()) && id != "" && (id != r.cfg.Self || r.Serves()) {
			return nil
		}
		again := time.NewTimer(lastPause)
		select {
		case <-change:
		case <-again.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: %s: %w", lease.ErrUnavailable, r.trouble(), context.Cause(ctx))
		}
		again.Stop()
	}
}
