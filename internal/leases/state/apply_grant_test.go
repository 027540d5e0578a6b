package state_test

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

func TestAcquire_FreeNameGetsTheNextToken(t *testing.T) { // G2
	m := state.New("c1")
	if got := m.NextToken(); got != 1 {
		t.Fatalf("next token of a new state: got %d, want 1", got)
	}
	r := applyOne(t, m, acquire("job", "a", 10*time.Second))
	want := state.Lease{Name: "job", Owner: "a", Token: 1, TTL: 10 * time.Second, Revision: 1}
	checkEqual(t, "result", r, state.Result{Code: state.OK, Lease: want, New: true})
	checkRecord(t, m, want)
	if l := grant(t, m, "other", "a"); l.Token != 2 {
		t.Fatalf("token of the second grant: got %d, want 2: the counter is for all names", l.Token)
	}
	checkEqual(t, "live grants", m.Live(), 2)
}

func TestAcquire_HeldByAnotherIsHeldWithoutEffect(t *testing.T) { // G1
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	r := applyOne(t, m, acquire("job", "b", time.Minute))
	checkEqual(t, "result", r, state.Result{Code: state.Held, Lease: l})
	checkRecord(t, m, l)
	checkEqual(t, "next token", m.NextToken(), l.Token+1)
}

func TestAcquire_TwoInOneEntryMakeOneGrant(t *testing.T) { // G1
	m := state.New("c1")
	rs := apply(t, m, acquire("job", "a", time.Second), acquire("job", "b", time.Second))
	if rs[0].Code != state.OK || rs[1].Code != state.Held || rs[1].Lease.Owner != "a" {
		t.Fatalf("got %+v, want the first to have it", rs)
	}
}

func TestAcquire_SameOwnerKeepsTokenAndLongerTTL(t *testing.T) { // G3
	for _, c := range []struct {
		name            string
		old, ttl, wants time.Duration
	}{
		{"a longer ttl is recorded", 10 * time.Second, time.Minute, time.Minute},
		{"a shorter ttl never lowers the recorded one", 10 * time.Second, time.Second, 10 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := state.New("c1")
			l := applyOne(t, m, acquire("job", "a", c.old)).Lease
			r := applyOne(t, m, acquire("job", "a", c.ttl))
			l.TTL, l.Revision = c.wants, 2
			checkEqual(t, "acquire", r, state.Result{Code: state.OK, Lease: l})
			checkRecord(t, m, l)
			checkEqual(t, "next token", m.NextToken(), uint64(2))
			checkEqual(t, "live grants", m.Live(), 1)
		})
	}
}

func TestRenew_GrowsTTLAndRevision(t *testing.T) { // G3
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	l.TTL, l.Revision = time.Minute, 2
	checkEqual(t, "longer", applyOne(t, m, renew(l, time.Minute)), state.Result{Code: state.OK, Lease: l})
	l.Revision = 3
	checkEqual(t, "shorter", applyOne(t, m, renew(l, time.Second)), state.Result{Code: state.OK, Lease: l})
	checkRecord(t, m, l)
}

func TestRenewReleasePut_NeedExactlyTheLiveGrant(t *testing.T) { // G1, G7
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	other, token, free := l, l, l
	other.Owner = "b"
	token.Token++
	free.Name = "free"
	for _, c := range []struct {
		name string
		cmd  state.Command
		live state.Lease
	}{
		{"renew of another owner", renew(other, time.Minute), l},
		{"renew with another token", renew(token, time.Minute), l},
		{"renew of a free name", renew(free, time.Minute), state.Lease{}},
		{"release of another owner", release(other), l},
		{"release with another token", release(token), l},
		{"release of a free name", release(free), state.Lease{}},
		{"put with another token", put(token, "x"), l},
		{"put of a free name", put(free, "x"), state.Lease{}},
		{"break of a free name", breakLease("free"), state.Lease{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			checkEqual(t, "result", applyOne(t, m, c.cmd), state.Result{Code: state.NotLive, Lease: c.live})
			checkRecord(t, m, l)
			checkEqual(t, "records", len(m.List("")), 1)
		})
	}
}

func TestRelease_FreesExactlyThatGrant(t *testing.T) {
	m := state.New("c1")
	l, other := grant(t, m, "job", "a"), grant(t, m, "other", "a")
	checkEqual(t, "result", applyOne(t, m, release(l)), state.Result{Code: state.OK, Lease: l, Ended: []state.Lease{l}})
	checkNoRecord(t, m, "job")
	checkRecord(t, m, other)
	checkEqual(t, "live grants", m.Live(), 1)
	checkEqual(t, "again", applyOne(t, m, release(l)), state.Result{Code: state.NotLive})
}

func TestTokens_IncreaseAcrossReleaseExpireAndBreak(t *testing.T) { // G2, case 11
	m := state.New("c1")
	last := uint64(0)
	for i, end := range []func(state.Lease) state.Command{
		release,
		func(l state.Lease) state.Command { return expire(l) },
		func(l state.Lease) state.Command { return breakLease(l.Name) },
	} {
		r := applyOne(t, m, acquire("job", "a", time.Second))
		if !r.New || r.Lease.Token <= last {
			t.Fatalf("grant %d: got %+v, want a token above %d", i, r, last)
		}
		last = r.Lease.Token
		checkEqual(t, "ended", applyOne(t, m, end(r.Lease)).Ended, []state.Lease{r.Lease})
		checkNoRecord(t, m, "job")
		m = restoreMachine(t, snapshotBytes(t, m))
	}
}

func TestAcquire_RejectedWhenTokensAreUsedUp(t *testing.T) { // G2
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	s := m.Snapshot()
	s.SkipTokens(1<<53 - 3)
	m = machineFromSnapshot(t, s)
	last := grant(t, m, "last", "a")
	if last.Token != 1<<53-1 {
		t.Fatalf("last token: got %d, want 2^53-1", last.Token)
	}
	checkEqual(t, "renew with the last token", applyOne(t, m, renew(last, time.Second)).Code, state.OK)
	for range 2 {
		r := applyOne(t, m, acquire("more", "a", time.Second))
		if r.Code != state.Rejected || r.Faults == nil {
			t.Fatalf("acquire without tokens: got %+v, want Rejected", r)
		}
	}
	checkNoRecord(t, m, "more")
	checkEqual(t, "acquire of the owner", applyOne(t, m, acquire("job", "a", time.Second)).Code, state.OK)
	checkEqual(t, "acquire of another", applyOne(t, m, acquire("job", "b", time.Second)).Code, state.Held)
	checkEqual(t, "renew", applyOne(t, m, renew(l, time.Second)).Code, state.OK)
	checkEqual(t, "next token", m.NextToken(), uint64(1<<53))
	m = restoreMachine(t, snapshotBytes(t, m))
	checkEqual(t, "next token after restore", m.NextToken(), uint64(1<<53))
}

func TestEpoch_ReturnsTheTermOfTheEntry(t *testing.T) {
	m := state.New("c1")
	rs, err := m.Apply(5, 42, encode(state.Command{Kind: state.KindEpoch}))
	if err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "results", rs, []state.Result{{Code: state.OK, Term: 42}})
	checkEqual(t, "index", m.Index(), uint64(5))
}

// G2: a cluster that replaces a lost cluster starts above the lost cluster's tokens, and no later leader lowers the
// counter.
func TestEpoch_RaisesTheNextToken(t *testing.T) {
	m := state.New("c1")
	for _, c := range []struct{ token, next uint64 }{{0, 1}, {1000, 1000}, {5, 1000}, {1 << 60, 1<<53 - 1}} {
		if _, err := m.Apply(m.Index()+1, 1, encode(state.Command{Kind: state.KindEpoch, Token: c.token})); err != nil {
			t.Fatal(err)
		}
		checkEqual(t, "next token", m.NextToken(), c.next)
	}
}
