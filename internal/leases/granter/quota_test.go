package granter

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

func (w *testCluster) wantFullError(r result, field string) {
	w.Helper()
	var e *lease.FullError
	if !errors.As(r.err, &e) || e.Field != field || !errors.Is(r.err, lease.ErrUnavailable) {
		w.Errorf("got %+v, want a FullError for %q", r, field)
	}
}

// G8: no caller can exceed the quota, and a holder can always release its lease or shrink its data.
func TestGranter_Quota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		w.quota = Quota{Names: 2, Data: 100}
		w.elect("n1", 1)
		put := func(name, owner string, token uint64, n int) result {
			return w.do(Request{Verb: Put, Name: name, Owner: owner, Token: token, Data: make([]byte, n)})
		}
		a, b := w.wantToken(w.do(acquireReq("a", "x", ttl))), w.wantToken(w.do(acquireReq("b", "x", ttl)))
		w.wantFullError(w.do(acquireReq("c", "x", ttl)), "names")
		w.wantFullError(w.do(waitReq("c", "x", ttl)), "names")
		w.wantOK(put("a", "x", a, 60))
		w.wantFullError(put("b", "x", b, 41), "data")
		w.wantError(put("b", "y", b+1, 41), lease.ErrLost)

		// Requests that do not increase the usage still succeed.
		w.wantOK(w.do(Request{Verb: Renew, Name: "a", Owner: "x", Token: a, TTL: 2 * ttl}))
		w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.wantOK(put("b", "x", b, 40))
		w.wantOK(put("a", "x", a, 60))
		w.wantOK(put("a", "x", a, 59))
		w.wantOK(w.do(releaseReq("a", "x", a)))
		w.wantToken(w.do(acquireReq("a", "y", ttl))) // the name still counts toward the quota, because it has data
		w.wantOK(put("b", "x", b, 0))
		w.wantOK(w.do(releaseReq("b", "x", b)))
		w.wantToken(w.do(acquireReq("c", "x", ttl)))
	})
}

func TestGranter_CountsTheNamesThatAQuotaRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		w.quota = Quota{Names: 2, Data: 100}
		rejected := &w.elect("n1", 1).cfg.Metrics.Rejected
		put := func(name string, n int) result {
			token := w.wantToken(w.do(acquireReq(name, "x", ttl)))
			return w.do(Request{Verb: Put, Name: name, Owner: "x", Token: token, Data: make([]byte, n)})
		}
		w.wantOK(put("old.job", 60))
		w.wantFullError(put("old.job", 101), "data") // it has data, so lists show it
		for range 2 {
			w.wantFullError(put("new.job", 60), "data")
			w.wantFullError(w.do(acquireReq("third.job", "x", ttl)), "names")
			w.wantFullError(w.do(acquireReq("lock", "x", ttl)), "names")
		}
		if n := rejected.Count(".job"); n != 2 {
			t.Errorf("%d names, want 2", n)
		}
		time.Sleep(rejectionMemory + time.Second)
		if n := rejected.Count(""); n != 0 {
			t.Errorf("%d names a minute after the last refusal, want none", n)
		}
	})
}

// The backlog of a stuck log is limited, but holders can still renew and release.
func TestGranter_Backlog(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{blockUntil: gate} })
		for range 2 * maxBacklogBytes / (64 << 10) {
			w.start(Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: make([]byte, 64<<10)})
			// The first puts leave the backlog for the entries in flight. If they left it only after the last put was
			// refused, it would end below its limit.
			synctest.Wait()
		}
		if n := w.leader().Usage().Backlog; n < maxBacklogBytes || n > maxBacklogBytes+1<<20 { // the last accepted put may exceed the limit
			t.Errorf("a backlog of %d bytes, want about %d", n, maxBacklogBytes)
		}
		w.wantFullError(w.do(acquireReq("b", "y", ttl)), "commands that wait for the log")
		w.wantOK(w.do(Request{Verb: Renew, Name: "a", Owner: "x", Token: token, TTL: ttl}))
		released := w.start(releaseReq("a", "x", token))
		close(gate)
		w.wantOK(<-released)
	})
}

func TestGranter_KnowsItsLongestQueue(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		queue := func(name string, n int) context.CancelFunc {
			w.wantToken(w.do(acquireReq(name, "x", ttl)))
			ctx, leave := context.WithCancel(w.Context())
			for range n {
				w.startCtx(ctx, waitReq(name, "y", ttl))
			}
			return leave
		}
		expect := func(want int) {
			t.Helper()
			synctest.Wait()
			if got := w.leader().Usage().Queue; got != want {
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
	withLeader(t, func(w *testCluster) {
		g, long := &Granter{}, &leaseState{}
		for range maxQueueLength {
			long.queue.all.PushBack(nil)
		}
		w.wantFullError(result{err: g.checkWaiterLimit(long)}, "acquires that wait for this name")
		w.wantOK(result{err: g.checkWaiterLimit(nil)})
		g.waiterCount = maxWaiters
		w.wantFullError(result{err: g.checkWaiterLimit(nil)}, "acquires that wait")
	})
}
