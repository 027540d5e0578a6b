package granter

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func handoverReq(name, to string) Request { return Request{Verb: Handover, Name: name, Owner: to} }

// wantHandoverTarget renews a grant, and checks the handover target in the response.
func (w *testCluster) wantHandoverTarget(name, owner string, token uint64, by string) {
	w.Helper()
	r := w.do(renewReq(name, owner, token, ttl))
	w.wantOK(r)
	if r.WantedBy != by {
		w.Errorf("%q of %q is wanted by %q, want %q", name, owner, r.WantedBy, by)
	}
}

// queueWaiters starts a waiting acquire for each owner in order, and returns their result channels.
func (w *testCluster) queueWaiters(name string, owners ...string) map[string]<-chan result {
	results := map[string]<-chan result{}
	for _, o := range owners {
		results[o] = w.start(waitReq(name, o, ttl))
		synctest.Wait()
	}
	return results
}

func TestGranter_HandoverServesItsTargetFirst(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		waiting := w.queueWaiters("a", "first", "second")
		w.wantHandoverTarget("a", "x", token, "")
		handover := w.start(handoverReq("a", "second"))
		synctest.Wait()
		w.wantHandoverTarget("a", "x", token, "second")
		w.wantPending(handover)
		before := w.entryCount()
		w.wantOK(w.do(releaseReq("a", "x", token)))
		next := w.wantToken(<-waiting["second"])
		w.wantPending(waiting["first"])
		if got := w.wantToken(<-handover); got != next {
			t.Errorf("handover: got token %d, want %d", got, next)
		}
		if n := w.entryCount() - before; n != 1 {
			t.Errorf("entries for a release and the next grant: got %d, want 1", n)
		}
		w.wantHandoverTarget("a", "second", next, "")
		w.wantOK(w.do(releaseReq("a", "second", next)))
		w.wantToken(<-waiting["first"])
	})
}

// Each pending handover stays in effect until its own caller cancels.
func TestGranter_RepeatedHandoverOutlivesTheFirstCaller(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		waiting := w.queueWaiters("a", "first", "second", "third")
		ctx, leave := context.WithCancel(w.Context())
		abandoned := w.startCtx(ctx, handoverReq("a", "second"))
		synctest.Wait()
		third := w.start(handoverReq("a", "third"))
		synctest.Wait()
		repeated := w.start(handoverReq("a", "second"))
		synctest.Wait()
		w.wantHandoverTarget("a", "x", token, "second")
		leave()
		w.wantError(<-abandoned, lease.ErrUnknownOutcome)
		w.wantHandoverTarget("a", "x", token, "third")
		w.wantOK(w.do(releaseReq("a", "x", token)))
		token = w.wantToken(<-waiting["third"])
		w.wantToken(<-third)
		w.wantHandoverTarget("a", "third", token, "second")
		w.wantOK(w.do(releaseReq("a", "third", token)))
		w.wantToken(<-waiting["second"])
		w.wantToken(<-repeated)
		w.wantPending(waiting["first"])
	})
}

func TestGranter_HandoverNeedsAWaitingTarget(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantError(w.do(handoverReq("a", "y")), ErrNotExecuted) // the waiter may still be reconnecting to this new leader
		time.Sleep(waiterReconnectTime)
		w.wantError(w.do(handoverReq("a", "y")), lease.ErrNotFound)
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.wantError(w.do(handoverReq("a", "y")), lease.ErrInvalid)
		if got := w.wantToken(w.do(handoverReq("a", "x"))); got != token {
			t.Errorf("handover to the holder: got token %d, want %d", got, token)
		}
		w.wantHandoverTarget("a", "x", token, "")
	})
}

func TestGranter_HandoverEnds(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(callerLeaves, waiterLeaves func())
		want error
	}{
		{"with its caller", func(callerLeaves, _ func()) { callerLeaves() }, lease.ErrUnknownOutcome},
		{"with the waiter", func(_, waiterLeaves func()) { waiterLeaves() }, lease.ErrInvalid},
	} {
		t.Run(c.name, func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
				first := w.queueWaiters("a", "first")["first"]
				waiter, waiterLeaves := context.WithCancel(w.Context())
				defer waiterLeaves()
				w.startCtx(waiter, waitReq("a", "second", ttl))
				synctest.Wait()
				caller, callerLeaves := context.WithCancel(w.Context())
				defer callerLeaves()
				handover := w.startCtx(caller, handoverReq("a", "second"))
				synctest.Wait()
				c.end(callerLeaves, waiterLeaves)
				w.wantError(<-handover, c.want)
				w.wantHandoverTarget("a", "x", token, "")
				w.wantOK(w.do(releaseReq("a", "x", token)))
				w.wantToken(<-first)
			})
		})
	}
}

// G6: when the term ends, the release and the next grant may already be in the log. The next leader applies them, and
// the new holder may finish before the request is retried.
func TestGranter_HandoverWhenTheTermEnds(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.queueWaiters("a", "y")
		handover := w.start(handoverReq("a", "y"))
		synctest.Wait()
		w.leader().End()
		w.wantError(<-handover, lease.ErrUnknownOutcome)
	})
}

// A holder that does not release keeps its grant.
func TestGranter_HandoverRevokesNothing(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		waiting := w.queueWaiters("a", "y")
		ctx, cancel := context.WithTimeout(w.Context(), 3*ttl)
		defer cancel()
		handover := w.startCtx(ctx, handoverReq("a", "y"))
		for range 6 {
			time.Sleep(ttl / 2)
			w.wantOK(w.do(renewReq("a", "x", token, ttl)))
		}
		w.wantError(<-handover, lease.ErrUnknownOutcome)
		w.wantPending(waiting["y"])
	})
}

// G6: a deposed leader knows neither the current holder nor the waiters.
func TestGranter_HandoverFailsAtADeposedLeader(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		time.Sleep(waiterReconnectTime)
		w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.quorum.update(func(q *fakeQuorum) { q.promisedTerm = 2 })
		for _, r := range []Request{handoverReq("a", "x"), handoverReq("a", "y"), handoverReq("b", "x")} {
			w.wantError(w.do(r), ErrNotExecuted)
		}
	})
}

// A free name has no lease state, and no holder can have seen the handover.
func TestGranter_HandoverOfAFreeNameIsCanceled(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.quorum.update(func(q *fakeQuorum) { q.roundTrip = time.Second })
		ctx, cancel := context.WithTimeout(w.Context(), time.Millisecond)
		defer cancel()
		w.wantError(w.doCtx(ctx, handoverReq("a", "x")), ErrNotExecuted)
	})
}
