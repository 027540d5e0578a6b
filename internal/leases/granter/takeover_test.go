package granter

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// G3, rule 2: a takeover covers all leases, even if there are more than inheritBatchSize.
func TestGranter_TakeOverOfManyLeases(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		const leases = 3*inheritBatchSize + 1
		for i := range leases {
			w.injectCommand(state.Command{Kind: state.KindAcquire, Name: fmt.Sprint("job ", i), Owner: "x", TTL: ttl})
		}
		time.Sleep(ttl / 2)
		w.elect("n2", 2)
		for _, want := range []int{leases, 0} {
			time.Sleep(ttl)
			if got := w.log.machine.Live(); got != want {
				t.Fatalf("%d grants are live, want %d", got, want)
			}
		}
	})
}

// G1, G3: requests arrive before the takeover has reached their names.
func TestGranter_RequestsAheadOfTheTakeOver(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		tokens := map[string]uint64{}
		for _, name := range []string{"broken", "left alone", "refused", "released", "renewed"} {
			tokens[name] = w.wantToken(w.do(acquireReq(name, "x", ttl)))
		}
		g := w.elect("n2", 2)
		synctest.Wait()
		g.mu.Lock() // rewind the takeover to its start
		g.leaseStates, g.expiries, g.takeOverSnapshot, g.inheritedUpTo = map[string]*leaseState{}, nil, w.log.machine.Snapshot(), ""
		g.mu.Unlock()

		time.Sleep(ttl / 2)
		w.wantOK(w.do(renewReq("renewed", "x", tokens["renewed"], ttl)))
		if e := wantRefusal[*lease.HeldError](w, w.do(acquireReq("refused", "y", ttl))); e.Remaining < ttl/3 || e.Remaining > 2*ttl/3 {
			t.Errorf("%v remain, want half of %v", e.Remaining, ttl)
		}
		w.wantOK(w.do(releaseReq("released", "x", tokens["released"])))
		w.injectCommand(state.Command{Kind: state.KindBreak, Name: "broken"})
		stayLost := func() {
			for _, name := range []string{"broken", "released"} {
				w.wantError(w.do(renewReq(name, "x", tokens[name], ttl)), lease.ErrLost)
			}
		}
		stayLost()
		g.inheritRemainingGrants()
		stayLost()

		time.Sleep(3 * ttl / 4)
		w.wantHolder("left alone", "")
		w.wantHolder("renewed", "x")
		time.Sleep(ttl)
		g.mu.Lock()
		defer g.mu.Unlock()
		if len(g.leaseStates) > 0 {
			t.Errorf("%d lease states are left", len(g.leaseStates))
		}
	})
}

// Rule 2, G3: a takeover restarts every grant with its full recorded TTL.
func TestGranter_TakeOverGivesAFreshFullTTL(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.wantToken(w.do(acquireReq("b", "x", 3*ttl)))
		time.Sleep(ttl - time.Second)
		w.elect("n2", 2)
		time.Sleep(lease.Longer(ttl) - time.Millisecond)
		w.wantHolder("a", "x")
		time.Sleep(20 * time.Millisecond)
		w.wantHolder("a", "")
		w.wantHolder("b", "x")
		time.Sleep(2 * ttl)
		w.wantHolder("b", "x")
		time.Sleep(ttl)
		w.wantHolder("b", "")
	})
}

// Rule 3: a granter serves nothing before it has taken over.
func TestGranter_ServesNothingBeforeTakeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		w.g = w.newGranter("n1", 1)
		w.log.leader, w.log.term = "n1", 1
		for _, op := range []Request{{Verb: Get, Name: "a"}, renewReq("a", "x", 1, ttl), acquireReq("a", "x", ttl), {Verb: List}} {
			w.wantError(w.do(op), ErrNotExecuted)
		}
		if n := w.entryCount(); n != 0 {
			t.Errorf("entries: got %d, want none", n)
		}
	})
}
