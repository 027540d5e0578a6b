package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/lease"
)

// leader is who leads, as far as this server knows. Guarded by Replica.mu.
type leader struct {
	id   string          // empty when nobody is known to lead
	last string          // who led before that
	ctx  context.Context // ends when that changes
	end  context.CancelFunc

	touch context.Context // ends when nobody has led for outOfTouch
	lose  context.CancelFunc
	late  *time.Timer // calls lose
}

// outOfTouch is more than an election takes.
const outOfTouch = 3 * time.Second

// InTouch returns a context that ends when no leader has been known for some time. It is
// for callers who can ask another server.
func (r *Replica) InTouch(ctx context.Context) (context.Context, context.CancelFunc) {
	r.mu.Lock()
	touch := r.leader.touch
	r.mu.Unlock()
	if touch.Err() != nil {
		return context.WithTimeout(ctx, outOfTouch)
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(touch, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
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

// setLeader reports whether that is news.
func (r *Replica) setLeader(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if id == r.leader.id {
		return false
	}
	r.leader.end()
	r.leader.id = id
	r.leader.late.Stop()
	if id == "" {
		r.leader.late = time.AfterFunc(outOfTouch, r.leader.lose)
	} else {
		r.leader.last = id
		if r.leader.touch.Err() != nil {
			r.leader.touch, r.leader.lose = context.WithCancel(r.ctx)
		}
	}
	r.leader.ctx, r.leader.end = context.WithCancel(r.ctx)
	r.broadcast()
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
func (r *Replica) Contact(id string) time.Time {
	at, _ := r.contacts.Load(id)
	contact, _ := at.(time.Time)
	return contact
}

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
