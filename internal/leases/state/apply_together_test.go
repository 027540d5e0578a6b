package state_test

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

func TestTogether_AllAreGrantedOrNone(t *testing.T) { // G1, G2
	m := state.New("c1")
	theirs := grant(t, m, "b", "other")
	rs := apply(t, m, togetherCommand(3), acquire("a", "me", time.Second), acquire("b", "me", time.Second), acquire("c", "me", time.Second),
		acquire("behind", "me", time.Second))
	for _, r := range rs[1:4] {
		checkEqual(t, "outcome beside a held name", r, state.Result{Code: state.Held, Lease: theirs})
	}
	checkNoRecord(t, m, "a")
	checkNoRecord(t, m, "c")
	checkRecord(t, m, theirs)
	checkEqual(t, "token of the command after the group", rs[4].Lease.Token, theirs.Token+1) // no token was consumed
	checkEqual(t, "live grants", m.Live(), 2)

	applyOne(t, m, release(theirs))
	rs = apply(t, m, togetherCommand(3), acquire("a", "me", time.Second), acquire("b", "me", time.Second), acquire("c", "me", time.Second))
	for i, r := range rs[1:] {
		if r.Code != state.OK || !r.New || r.Lease.Token != theirs.Token+2+uint64(i) {
			t.Errorf("acquire %d of free names: got %+v, want a grant with the next token", i, r)
		}
		checkRecord(t, m, r.Lease)
	}
}

func TestTogether_KeepsOwnersExistingGrants(t *testing.T) { // G6
	m := state.New("c1")
	mine := grant(t, m, "a", "me")
	rs := apply(t, m, togetherCommand(2), acquire("a", "me", time.Minute), acquire("b", "me", time.Minute))
	if rs[1].New || rs[1].Lease.Token != mine.Token || !rs[2].New {
		t.Fatalf("got %+v, want the grant of a extended and a new one of b", rs)
	}
	again := apply(t, m, togetherCommand(2), acquire("a", "me", time.Minute), acquire("b", "me", time.Minute))
	for i := 1; i < 3; i++ {
		checkEqual(t, "token after a repetition", again[i].Lease.Token, rs[i].Lease.Token)
	}
	theirs := grant(t, m, "c", "other")
	apply(t, m, togetherCommand(2), acquire("a", "me", time.Hour), acquire("c", "me", time.Hour))
	checkRecord(t, m, again[1].Lease) // the group failed, so the grant was not extended
	checkRecord(t, m, theirs)
}

func TestTogether_StaleTermOrShortGroup(t *testing.T) {
	m := state.New("c1")
	rs, err := m.Apply(1, term+1, encode(togetherCommand(1), acquire("a", "me", time.Second)))
	if err != nil || rs[0].Code != state.Stale || rs[1].Code != state.Stale {
		t.Fatalf("decided in another term: got %+v, %v, want Stale", rs, err)
	}
	rs = apply(t, m, togetherCommand(1<<40), acquire("a", "me", time.Second), acquire("", "me", time.Second))
	if rs[1].Code != state.Rejected || rs[2].Code != state.Rejected {
		t.Fatalf("got %+v, want both rejected: G8", rs)
	}
	checkNoRecord(t, m, "a")
}
