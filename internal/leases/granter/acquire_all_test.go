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

func acquireAllReq(owner string, ttl time.Duration, names ...string) Request {
	return Request{Verb: AcquireAll, Names: names, Owner: owner, TTL: ttl}
}

// AcquireAll takes one entry, and is atomic even if another call competes for some of the names.
func TestGranter_AcquireAllGrantsAllOrNone(t *testing.T) { // G1
	withLeader(t, func(w *testCluster) {
		before := w.entryCount()
		r := w.do(acquireAllReq("x", ttl, "a", "b", "c"))
		w.wantOK(r)
		if len(r.Tokens) != 3 || r.Tokens[0] == 0 || r.Tokens[1] <= r.Tokens[0] || r.Tokens[2] <= r.Tokens[1] || r.TTL != ttl {
			t.Fatalf("got %+v, want three tokens that rise", r)
		}
		if n := w.entryCount() - before; n != 1 {
			t.Errorf("entries: got %d, want 1", n)
		}
		checks := len(w.quorum.checkTimes())
		d := wantRefusal[*lease.HeldError](w, w.do(acquireAllReq("y", ttl, "d", "b", "a")))
		if d.Name != "b" || d.Owner != "x" || d.Token != r.Tokens[1] || d.Remaining <= 0 {
			t.Errorf("held: got %+v, want the first of the names that x has", d)
		}
		w.wantHolder("d", "")
		if len(w.quorum.checkTimes()) != checks+1 {
			t.Error("the refusal had no quorum check")
		}
		// When two calls race, the log gives all names to one of them.
		y, z := w.start(acquireAllReq("y", ttl, "d", "e")), w.start(acquireAllReq("z", ttl, "e", "d"))
		first, second := <-y, <-z
		if (first.err == nil) == (second.err == nil) || w.owner("d") != w.owner("e") {
			t.Errorf("got %+v and %+v, want one to have both names", first, second)
		}
	})
}

func TestGranter_AcquireAllIsIdempotent(t *testing.T) { // G3, G6
	withLeader(t, func(w *testCluster) {
		own := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		time.Sleep(ttl - time.Second)
		// The owner's grant becomes due while the AcquireAll entry is in flight, so its Expire follows that entry in
		// the log.
		w.log.setScript(onFirst(state.KindTogether, entryFaults{delay: 2 * time.Second}))
		r := w.do(acquireAllReq("x", ttl, "b", "a"))
		w.wantOK(r)
		if r.Tokens[1] != own {
			t.Errorf("token of a: got %d, want %d as before", r.Tokens[1], own)
		}
		if again := w.do(acquireAllReq("x", ttl, "b", "a")); again.err != nil || again.Tokens[0] != r.Tokens[0] || again.Tokens[1] != own {
			t.Errorf("again: got %+v, want the tokens %v", again, r.Tokens)
		}
		time.Sleep(ttl - time.Millisecond)
		w.wantHolder("a", "x")
		w.wantHolder("b", "x")
		time.Sleep(time.Second)
		w.wantHolder("a", "")
		w.wantHolder("b", "")
	})
}

// Case 19: if an AcquireAll is canceled while its entry is in flight, its new grants are ended, but an older grant of
// the same owner stays.
func TestGranter_CanceledAcquireAllEndsItsNewGrants(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		mine := w.wantToken(w.do(acquireReq("mine", "x", time.Minute)))
		w.log.setScript(onFirst(state.KindTogether, entryFaults{delay: time.Second}))
		ctx, leave := context.WithTimeout(w.Context(), 500*time.Millisecond)
		defer leave()
		w.wantError(w.doCtx(ctx, acquireAllReq("x", time.Minute, "a", "mine", "b")), lease.ErrUnknownOutcome)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		w.wantHolder("a", "")
		w.wantHolder("b", "")
		w.wantHolder("mine", "x") // another call acquired it
		w.wantOK(w.do(renewReq("mine", "x", mine, ttl)))
	})
}

func TestGranter_AcquireAllBehindAnExpiry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		old := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindExpire, entryFaults{blockUntil: gate}))
		time.Sleep(ttl + time.Second)
		all := w.start(acquireAllReq("y", ttl, "a", "b"))
		w.wantPending(all) // only a committed expiry frees the name (rule 12)
		close(gate)
		if r := <-all; r.err != nil || r.Tokens[0] <= old {
			t.Errorf("got %+v, want both behind the expiry", r)
		}
	})
}

func TestGranter_AcquireAllWithWrongNames(t *testing.T) { // G8
	withLeader(t, func(w *testCluster) {
		for _, names := range [][]string{nil, make([]string, 1<<15), {"a", "a"}, {"a", ""}} {
			w.wantError(w.do(acquireAllReq("x", ttl, names...)), lease.ErrInvalid)
		}
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{refuseWith: errQueueFull} })
		if r := w.do(acquireAllReq("x", ttl, "a", "b")); !errors.Is(r.err, ErrNotExecuted) {
			t.Errorf("not appended: got %+v, want ErrNotExecuted", r)
		}
	})
}
