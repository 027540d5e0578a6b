package granter

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

func (w *world) full(r reply, field string) {
	w.Helper()
	var e *lease.FullError
	if !errors.As(r.err, &e) || e.Field != field || !errors.Is(r.err, lease.ErrUnavailable) {
		w.Errorf("got %+v, want that there are too many %s", r, field)
	}
}

// G8: nobody can make the cluster keep more than the quota, and whoever has something can
// always give it back.
func TestGranter_Quota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.quota = Quota{Names: 2, Data: 100}
		w.lead("n1", 1)
		put := func(name, owner string, token uint64, n int) reply {
			return w.do(Request{Verb: Put, Name: name, Owner: owner, Token: token, Data: make([]byte, n)})
		}
		a, b := w.got(w.do(acquireOf("a", "x", ttl))), w.got(w.do(acquireOf("b", "x", ttl)))
		w.full(w.do(acquireOf("c", "x", ttl)), "names")
		w.full(w.do(waitFor("c", "x", ttl)), "names")
		w.done(put("a", "x", a, 60))
		w.full(put("b", "x", b, 41), "data")
		w.fails(put("b", "y", b+1, 41), lease.ErrLost)

		// What does not grow goes on.
		w.done(w.do(Request{Verb: Renew, Name: "a", Owner: "x", Token: a, TTL: 2 * ttl}))
		w.got(w.do(acquireOf("a", "x", ttl)))
		w.done(put("b", "x", b, 40))
		w.done(put("a", "x", a, 60))
		w.done(put("a", "x", a, 59))
		w.done(w.do(releaseOf("a", "x", a)))
		w.got(w.do(acquireOf("a", "y", ttl))) // it kept its place, by its data
		w.done(put("b", "x", b, 0))
		w.done(w.do(releaseOf("b", "x", b)))
		w.got(w.do(acquireOf("c", "x", ttl)))
	})
}

// What waits for a log that takes nothing is bounded, and those who have a lease come past.
func TestGranter_Backlog(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		gate := make(chan struct{})
		w.log.set(func(state.Entry) fate { return fate{hold: gate} })
		for range 2 * maxBacklog / (64 << 10) {
			w.async(Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: make([]byte, 64<<10)})
		}
		synctest.Wait()
		if n := w.leader().Use().Backlog; n < maxBacklog || n > maxBacklog+1<<20 { // some ask at once
			t.Errorf("a backlog of %d bytes, want about %d", n, maxBacklog)
		}
		w.full(w.do(acquireOf("b", "y", ttl)), "commands that wait for the log")
		w.done(w.do(Request{Verb: Renew, Name: "a", Owner: "x", Token: token, TTL: ttl}))
		released := w.async(releaseOf("a", "x", token))
		close(gate)
		w.done(<-released)
	})
}

func TestGranter_KnowsItsLongestQueue(t *testing.T) {
	bubble(t, func(w *world) {
		queue := func(name string, n int) context.CancelFunc {
			w.got(w.do(acquireOf(name, "x", ttl)))
			ctx, leave := context.WithCancel(w.Context())
			for range n {
				w.asyncCtx(ctx, waitFor(name, "y", ttl))
			}
			return leave
		}
		expect := func(want int) {
			t.Helper()
			synctest.Wait()
			if got := w.leader().Use().Queue; got != want {
				t.Errorf("the longest queue has %d waiters, want %d", got, want)
			}
		}
		leaveA, leaveB := queue("a", 3), queue("b", 2)
		expect(3)
		leaveA()
		expect(2)
		leaveB()
		expect(0)
	})
}

func TestGranter_BoundsItsWaiters(t *testing.T) {
	bubble(t, func(w *world) {
		g, long := &Granter{}, &slot{}
		for range maxQueue {
			long.queue.all.PushBack(nil)
		}
		w.full(reply{err: g.line(long)}, "acquires that wait for this name")
		w.done(reply{err: g.line(nil)})
		g.waiters = maxWaiters
		w.full(reply{err: g.line(nil)}, "acquires that wait")
	})
}
