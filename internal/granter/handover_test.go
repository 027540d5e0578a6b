package granter

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func handoverTo(name, to string) Request { return Request{Verb: Handover, Name: name, Owner: to} }

// wanted checks whom a renewal names as the next owner.
func (w *world) wanted(name, owner string, token uint64, by string) {
	w.Helper()
	r := w.do(renewOf(name, owner, token, ttl))
	if w.done(r); r.WantedBy != by {
		w.Errorf("%q of %q is wanted by %q, want %q", name, owner, r.WantedBy, by)
	}
}

// queued returns the answers to waiting acquires of these owners, in that order.
func (w *world) queued(name string, owners ...string) map[string]<-chan reply {
	answers := map[string]<-chan reply{}
	for _, o := range owners {
		answers[o] = w.async(waitFor(name, o, ttl))
		synctest.Wait()
	}
	return answers
}

func TestGranter_HandoverGoesToWhomItNames(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		waiting := w.queued("a", "first", "second")
		w.wanted("a", "x", token, "")
		handover := w.async(handoverTo("a", "second"))
		synctest.Wait()
		w.wanted("a", "x", token, "second")
		w.pending(handover)
		before := w.writes()
		w.done(w.do(releaseOf("a", "x", token)))
		next := w.got(<-waiting["second"])
		w.pending(waiting["first"])
		if got := w.got(<-handover); got != next {
			t.Errorf("handover: got token %d, want %d", got, next)
		}
		if n := w.writes() - before; n != 1 {
			t.Errorf("entries for a release and the next grant: got %d, want 1", n)
		}
		w.wanted("a", "second", next, "")
		w.done(w.do(releaseOf("a", "second", next)))
		w.got(<-waiting["first"])
	})
}

// Every pending handover counts until its own caller leaves.
func TestGranter_RepeatedHandoverOutlivesTheFirstCaller(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		waiting := w.queued("a", "first", "second", "third")
		ctx, leave := context.WithCancel(w.Context())
		abandoned := w.asyncCtx(ctx, handoverTo("a", "second"))
		synctest.Wait()
		third := w.async(handoverTo("a", "third"))
		synctest.Wait()
		repeated := w.async(handoverTo("a", "second"))
		synctest.Wait()
		w.wanted("a", "x", token, "second")
		leave()
		w.fails(<-abandoned, lease.ErrUnknownOutcome)
		w.wanted("a", "x", token, "third")
		w.done(w.do(releaseOf("a", "x", token)))
		token = w.got(<-waiting["third"])
		w.got(<-third)
		w.wanted("a", "third", token, "second")
		w.done(w.do(releaseOf("a", "third", token)))
		w.got(<-waiting["second"])
		w.got(<-repeated)
		w.pending(waiting["first"])
	})
}

func TestGranter_HandoverNeedsSomebodyWhoWaits(t *testing.T) {
	bubble(t, func(w *world) {
		w.fails(w.do(handoverTo("a", "y")), ErrNotLeader) // its waiter may be on the way to this new leader
		time.Sleep(returnTime)
		w.fails(w.do(handoverTo("a", "y")), lease.ErrNotFound)
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		w.fails(w.do(handoverTo("a", "y")), lease.ErrInvalid)
		if got := w.got(w.do(handoverTo("a", "x"))); got != token {
			t.Errorf("handover to the holder: got token %d, want %d", got, token)
		}
		w.wanted("a", "x", token, "")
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
			bubble(t, func(w *world) {
				token := w.got(w.do(acquireOf("a", "x", ttl)))
				first := w.queued("a", "first")["first"]
				waiter, waiterLeaves := context.WithCancel(w.Context())
				defer waiterLeaves()
				w.asyncCtx(waiter, waitFor("a", "second", ttl))
				synctest.Wait()
				caller, callerLeaves := context.WithCancel(w.Context())
				defer callerLeaves()
				handover := w.asyncCtx(caller, handoverTo("a", "second"))
				synctest.Wait()
				c.end(callerLeaves, waiterLeaves)
				w.fails(<-handover, c.want)
				w.wanted("a", "x", token, "")
				w.done(w.do(releaseOf("a", "x", token)))
				w.got(<-first)
			})
		})
	}
}

// G6: the log may have the release and the grant behind it when the term ends. The next
// leader applies them, and the new holder may have finished before the request is repeated.
func TestGranter_HandoverWhenTheTermEnds(t *testing.T) {
	bubble(t, func(w *world) {
		w.got(w.do(acquireOf("a", "x", ttl)))
		w.queued("a", "y")
		handover := w.async(handoverTo("a", "y"))
		synctest.Wait()
		w.leader().End()
		w.fails(<-handover, lease.ErrUnknownOutcome)
	})
}

// A holder that does not release keeps what it has.
func TestGranter_HandoverTakesNothing(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		waiting := w.queued("a", "y")
		ctx, cancel := context.WithTimeout(w.Context(), 3*ttl)
		defer cancel()
		handover := w.asyncCtx(ctx, handoverTo("a", "y"))
		for range 6 {
			time.Sleep(ttl / 2)
			w.done(w.do(renewOf("a", "x", token, ttl)))
		}
		w.fails(<-handover, lease.ErrUnknownOutcome)
		w.pending(waiting["y"])
	})
}

// G6: a leader that was replaced does not know who has the lease, or waits for it.
func TestGranter_HandoverIsNotAnsweredByAFormerLeader(t *testing.T) {
	bubble(t, func(w *world) {
		time.Sleep(returnTime)
		w.got(w.do(acquireOf("a", "x", ttl)))
		w.quorum.set(func(q *fakeQuorum) { q.promised = 2 })
		for _, r := range []Request{handoverTo("a", "x"), handoverTo("a", "y"), handoverTo("b", "x")} {
			w.fails(w.do(r), ErrNotLeader)
		}
	})
}

// A free name has no slot, and nobody has heard of its handover.
func TestGranter_HandoverOfAFreeNameIsCancelled(t *testing.T) {
	bubble(t, func(w *world) {
		w.quorum.set(func(q *fakeQuorum) { q.trip = time.Second })
		ctx, cancel := context.WithTimeout(w.Context(), time.Millisecond)
		defer cancel()
		w.fails(w.doCtx(ctx, handoverTo("a", "x")), ErrNotLeader)
	})
}
