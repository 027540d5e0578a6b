package granter

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

func allOf(owner string, ttl time.Duration, names ...string) Request {
	return Request{Verb: AcquireAll, Names: names, Owner: owner, TTL: ttl}
}

// One entry, whoever else asks for a part at the same time.
func TestGranter_AcquireAllGrantsAllOrNone(t *testing.T) { // G1
	bubble(t, func(w *world) {
		before := w.writes()
		r := w.do(allOf("x", ttl, "a", "b", "c"))
		if w.done(r); len(r.Tokens) != 3 || r.Tokens[0] == 0 || r.Tokens[1] <= r.Tokens[0] || r.Tokens[2] <= r.Tokens[1] || r.TTL != ttl {
			t.Fatalf("got %+v, want three tokens that rise", r)
		}
		if n := w.writes() - before; n != 1 {
			t.Errorf("entries: got %d, want 1", n)
		}
		rounds := len(w.quorum.rounds())
		d := refused[*lease.HeldError](w, w.do(allOf("y", ttl, "d", "b", "a")))
		if d.Name != "b" || d.Owner != "x" || d.Token != r.Tokens[1] || d.Remaining <= 0 {
			t.Errorf("held: got %+v, want the first of the names that x has", d)
		}
		if w.holds("d", ""); len(w.quorum.rounds()) != rounds+1 {
			t.Error("the refusal was not confirmed")
		}
		// Two that race: the log decides for all names of one.
		y, z := w.async(allOf("y", ttl, "d", "e")), w.async(allOf("z", ttl, "e", "d"))
		first, second := <-y, <-z
		if (first.err == nil) == (second.err == nil) || w.owner("d") != w.owner("e") {
			t.Errorf("got %+v and %+v, want one to have both names", first, second)
		}
	})
}

func TestGranter_AcquireAllAgainIsOneCall(t *testing.T) { // G3, G6
	bubble(t, func(w *world) {
		own := w.got(w.do(acquireOf("a", "x", ttl)))
		time.Sleep(ttl - time.Second)
		// An expiry of what the owner has, decided while the entry is on its way, would follow it.
		w.log.set(once(state.KindTogether, fate{late: 2 * time.Second}))
		r := w.do(allOf("x", ttl, "b", "a"))
		if w.done(r); r.Tokens[1] != own {
			t.Errorf("token of a: got %d, want %d as before", r.Tokens[1], own)
		}
		if again := w.do(allOf("x", ttl, "b", "a")); again.err != nil || again.Tokens[0] != r.Tokens[0] || again.Tokens[1] != own {
			t.Errorf("again: got %+v, want the tokens %v", again, r.Tokens)
		}
		time.Sleep(ttl - time.Millisecond)
		w.holds("a", "x")
		w.holds("b", "x")
		time.Sleep(time.Second)
		w.holds("a", "")
		w.holds("b", "")
	})
}

// Case 19.
func TestGranter_AcquireAllIsGivenBackWhenItsCallerHasLeft(t *testing.T) {
	bubble(t, func(w *world) {
		mine := w.got(w.do(acquireOf("mine", "x", time.Minute)))
		w.log.set(once(state.KindTogether, fate{late: time.Second}))
		ctx, leave := context.WithTimeout(w.Context(), 500*time.Millisecond)
		defer leave()
		w.fails(w.doCtx(ctx, allOf("x", time.Minute, "a", "mine", "b")), lease.ErrUnknownOutcome)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		w.holds("a", "")
		w.holds("b", "")
		w.holds("mine", "x") // by another call
		w.done(w.do(renewOf("mine", "x", mine, ttl)))
	})
}

func TestGranter_AcquireAllBehindAnExpiry(t *testing.T) {
	bubble(t, func(w *world) {
		old := w.got(w.do(acquireOf("a", "x", ttl)))
		gate := make(chan struct{})
		w.log.set(once(state.KindExpire, fate{hold: gate}))
		time.Sleep(ttl + time.Second)
		all := w.async(allOf("y", ttl, "a", "b"))
		w.pending(all) // only a committed expiry frees the name (rule 12)
		close(gate)
		if r := <-all; r.err != nil || r.Tokens[0] <= old {
			t.Errorf("got %+v, want both behind the expiry", r)
		}
	})
}

func TestGranter_AcquireAllWithWrongNames(t *testing.T) { // G8
	bubble(t, func(w *world) {
		for _, names := range [][]string{nil, make([]string, 1<<15), {"a", "a"}, {"a", ""}} {
			w.fails(w.do(allOf("x", ttl, names...)), lease.ErrInvalid)
		}
		w.log.set(func(state.Entry) fate { return fate{refuse: errQueueFull} })
		if r := w.do(allOf("x", ttl, "a", "b")); !errors.Is(r.err, ErrNotLeader) {
			t.Errorf("not appended: got %+v, want ErrNotLeader", r)
		}
	})
}
