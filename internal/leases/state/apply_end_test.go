package state_test

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

func TestMachine_CommandOfAnotherTermIsStale(t *testing.T) { // rule 13, case 1
	for _, c := range []struct {
		name        string
		decided, at uint64
		void        bool
	}{
		{"the same term", 7, 7, false},
		{"an earlier term is stale", 6, 7, true},
		{"a later term is stale", 8, 7, true},
	} {
		for _, cmd := range []func(state.Lease) state.Command{
			func(l state.Lease) state.Command { return expire(l) },
			func(l state.Lease) state.Command { return renew(l, time.Minute) },
			func(l state.Lease) state.Command { return acquire(l.Name, l.Owner, time.Second) },
			func(l state.Lease) state.Command { return acquire("another", "b", time.Minute) },
			func(l state.Lease) state.Command { return put(l, "data") },
			func(l state.Lease) state.Command { return breakLease(l.Name) },
			func(l state.Lease) state.Command { return release(l) },
		} {
			m := state.New("c1")
			l := grant(t, m, "job", "a")
			t.Run(fmt.Sprintf("%s: kind %d", c.name, cmd(l).Kind), func(t *testing.T) {
				before := m.List("")
				e := state.Entry{Term: c.decided, Commands: []state.Command{cmd(l)}}
				r := m.ApplyEntry(m.Index()+1, c.at, e)[0]
				if changed := !reflect.DeepEqual(m.List(""), before); changed == c.void {
					t.Errorf("state changed: got %v, want %v", changed, !c.void)
				}
				if c.void {
					checkEqual(t, "result", r, state.Result{Code: state.Stale})
				} else if r.Code != state.OK {
					t.Errorf("got %+v, want OK", r)
				}
			})
		}
	}
}

func TestExpire_NeverEndsRenewedGrant(t *testing.T) { // rule 10, G3
	for _, c := range []struct {
		name    string
		refresh func(state.Lease) state.Command
	}{
		{"by a longer renew", func(l state.Lease) state.Command { return renew(l, time.Minute) }},
		{"by a shorter renew", func(l state.Lease) state.Command { return renew(l, time.Second) }},
		{"by an acquire of its owner", func(l state.Lease) state.Command { return acquire(l.Name, l.Owner, time.Second) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := state.New("c1")
			l := grant(t, m, "job", "a")
			refreshed := applyOne(t, m, c.refresh(l)).Lease
			checkEqual(t, "result", applyOne(t, m, expire(l)), state.Result{Code: state.OK})
			checkRecord(t, m, refreshed)
			checkEqual(t, "with the new revision", applyOne(t, m, expire(refreshed)).Ended, []state.Lease{refreshed})
		})
	}
}

func TestExpire_NeverEndsAnotherGrant(t *testing.T) { // rule 9, case 2
	m := state.New("c1")
	old := grant(t, m, "job", "a")
	applyOne(t, m, release(old))
	// Within one entry, the old and the new grant have the same revision, so only the token distinguishes them.
	rs := apply(t, m, acquire("job", "a", time.Second), breakLease("job"), acquire("job", "b", time.Second))
	first, second := rs[0].Lease, rs[2].Lease
	checkEqual(t, "revision", second.Revision, first.Revision)
	checkEqual(t, "expiry of earlier grants", applyOne(t, m, expire(old, first)), state.Result{Code: state.OK})
	checkRecord(t, m, second)
}

func TestExpire_DataDoesNotProtectAGrant(t *testing.T) {
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	applyOne(t, m, put(l, "x"))
	checkEqual(t, "ended", len(applyOne(t, m, expire(l)).Ended), 1)
}

func TestExpire_EndsTargetsIndependentlyInNameOrder(t *testing.T) {
	m := state.New("c1")
	a, b, c := grant(t, m, "a", "x"), grant(t, m, "b", "x"), grant(t, m, "c", "x")
	stale := b
	stale.Revision++
	unknown := state.Lease{Name: "nobody", Token: 1, Revision: 1}
	r := applyOne(t, m, expire(c, stale, unknown, a, a, state.Lease{Name: "\xff"}))
	checkEqual(t, "result", r, state.Result{Code: state.OK, Ended: []state.Lease{a, c}})
	checkRecord(t, m, b)
	checkEqual(t, "live grants", m.Live(), 1)
	// A free record is not a grant, even if token and revision match.
	applyOne(t, m, put(b, "x"))
	applyOne(t, m, release(b))
	free, _ := m.Get("b")
	checkEqual(t, "of a free record", applyOne(t, m, expire(free)), state.Result{Code: state.OK})
	checkRecord(t, m, free)
}

func TestExpire_WaiterInTheSameEntryIsGranted(t *testing.T) {
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	rs := apply(t, m, expire(l), acquire("job", "b", time.Second))
	if !rs[1].New || rs[1].Lease.Token <= l.Token {
		t.Fatalf("acquire after the expiry: got %+v, want a new grant", rs[1])
	}
}

func TestBreak_WithTokenEndsOnlyThatGrant(t *testing.T) {
	m := state.New("c1")
	old := grant(t, m, "job", "a")
	applyOne(t, m, release(old))
	l := grant(t, m, "job", "b")
	hit := breakLease("job")
	hit.Token = old.Token
	checkEqual(t, "of the previous grant", applyOne(t, m, hit), state.Result{Code: state.NotLive, Lease: l})
	hit.Token = l.Token
	checkEqual(t, "of the live grant", applyOne(t, m, hit), state.Result{Code: state.OK, Lease: l, Ended: []state.Lease{l}})
}

func TestBreak_WithoutTokenEndsAnyGrant(t *testing.T) {
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	checkEqual(t, "result", applyOne(t, m, breakLease("job")), state.Result{Code: state.OK, Lease: l, Ended: []state.Lease{l}})
	checkNoRecord(t, m, "job")
	checkEqual(t, "again", applyOne(t, m, breakLease("job")), state.Result{Code: state.NotLive})
	checkEqual(t, "live grants", m.Live(), 0)
}
