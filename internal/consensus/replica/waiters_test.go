package replica

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// startFollowerWithWaiterQueue returns a follower that runs admitWaiters until the test ends.
func startFollowerWithWaiterQueue(t *testing.T, peers Peers) *Replica {
	r := newFollower(nil)
	r.cfg.Peers, r.ctx, r.waiterQueued, r.leader.leaderlessTimer = peers, t.Context(), make(chan struct{}, 1), time.NewTimer(leaderlessTimeout)
	r.leader.ctx, r.leader.cancel = context.WithCancel(r.ctx)
	r.wg.Go(r.admitWaiters)
	t.Cleanup(r.wg.Wait)
	return r
}

// instantLeader is a leader that responds at once.
type instantLeader struct {
	Peers
	respond func(granter.Request) error
}

func (l instantLeader) Start(_ *async.Task, _ string, r granter.Request, done func(granter.Response, error)) {
	done(granter.Response{}, l.respond(r))
}

var blockingAcquire = granter.Request{Verb: granter.Acquire, Name: "x", Owner: "next", Wait: true}

// G6: when the leader changes, a waiter is sent to the new leader and still counts as waiting, so a handover to that
// waiter is not refused.
func TestReplica_AHandoverMovesWithItsWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := state.New("c")
		m.ApplyEntry(1, 1, state.Entry{Commands: []state.Command{{Kind: state.KindEpoch}}})
		m.ApplyEntry(2, 1, state.Entry{Term: 1, Commands: []state.Command{{Kind: state.KindAcquire, Name: "x", Owner: "holder", TTL: time.Hour}}})
		g := granter.New(granter.Config{Term: 1, Clock: clock.Monotonic()})
		defer g.Close()
		g.TakeOver(m)
		r := startFollowerWithWaiterQueue(t, instantLeader{respond: func(granter.Request) error { return nil }})
		r.setActiveGranter(g)
		r.setLeader("a")
		go r.do(t.Context(), blockingAcquire)
		synctest.Wait()
		time.AfterFunc(time.Second, func() { r.setLeader("b") })
		if _, err := r.do(t.Context(), granter.Request{Verb: granter.Handover, Name: "x", Owner: blockingAcquire.Owner}); err != nil {
			t.Errorf("got %v, want the response of the next leader", err)
		}
	})
}

// A waiter whose attempts keep failing backs off, even while a leader serves. This happens when the registry is
// unavailable, so that the leader cannot store a long TTL in the cluster record.
func TestReplica_AWaiterThatKeepsFailingSlowsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int64
		r := startFollowerWithWaiterQueue(t, instantLeader{respond: func(r granter.Request) error {
			if !r.Wait {
				return nil
			}
			attempts.Add(1)
			return granter.ErrNotExecuted
		}})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := r.do(ctx, blockingAcquire); !errors.Is(err, lease.ErrUnavailable) || attempts.Load() > 100 {
			t.Errorf("%v after %d attempts in 10 s, want at most 100", err, attempts.Load())
		}
	})
}

// Waiters retry soon after a long election. A follower learns of a new leader a moment before that leader serves, and
// is not notified when it starts serving.
func TestReplica_WaitersReturnSoonAfterALongElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const election = 2 * time.Second
		serves := time.Now().Add(election + time.Millisecond)
		r := startFollowerWithWaiterQueue(t, instantLeader{respond: func(granter.Request) error {
			if time.Now().Before(serves) {
				return granter.ErrNotExecuted
			}
			return nil
		}})
		time.AfterFunc(election, func() { r.setLeader("c") })
		if _, err := r.do(t.Context(), blockingAcquire); err != nil || time.Since(serves) > 5*minRetryPause {
			t.Errorf("%v, %v after the leader began to serve", err, time.Since(serves))
		}
	})
}
