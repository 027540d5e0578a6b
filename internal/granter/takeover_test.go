package granter

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// G3, rule 2: more leases than get their slots at once.
func TestGranter_TakeOverOfManyLeases(t *testing.T) {
	bubble(t, func(w *world) {
		const leases = 3*inheritAtOnce + 1
		for i := range leases {
			w.command(state.Command{Kind: state.KindAcquire, Name: fmt.Sprint("job ", i), Owner: "x", TTL: ttl})
		}
		time.Sleep(ttl / 2)
		w.lead("n2", 2)
		for _, want := range []int{leases, 0} {
			time.Sleep(ttl)
			if got := w.log.machine.Live(); got != want {
				t.Fatalf("%d grants are live, want %d", got, want)
			}
		}
	})
}

// G1, G3: requests come before the take-over has reached their names.
func TestGranter_RequestsAheadOfTheTakeOver(t *testing.T) {
	bubble(t, func(w *world) {
		tokens := map[string]uint64{}
		for _, name := range []string{"broken", "left alone", "refused", "released", "renewed"} {
			tokens[name] = w.got(w.do(acquireOf(name, "x", ttl)))
		}
		g := w.lead("n2", 2)
		synctest.Wait()
		g.mu.Lock() // as if it had not got that far
		g.slots, g.agenda, g.inherited, g.passed = map[string]*slot{}, nil, w.log.machine.Snapshot(), ""
		g.mu.Unlock()

		time.Sleep(ttl / 2)
		w.done(w.do(renewOf("renewed", "x", tokens["renewed"], ttl)))
		if e := refused[*lease.HeldError](w, w.do(acquireOf("refused", "y", ttl))); e.Remaining < ttl/3 || e.Remaining > 2*ttl/3 {
			t.Errorf("%v remain, want half of %v", e.Remaining, ttl)
		}
		w.done(w.do(releaseOf("released", "x", tokens["released"])))
		w.command(state.Command{Kind: state.KindBreak, Name: "broken"})
		stayLost := func() {
			for _, name := range []string{"broken", "released"} {
				w.fails(w.do(renewOf(name, "x", tokens[name], ttl)), lease.ErrLost)
			}
		}
		stayLost()
		g.inheritRest()
		stayLost()

		time.Sleep(3 * ttl / 4)
		w.holds("left alone", "")
		w.holds("renewed", "x")
		time.Sleep(ttl)
		g.mu.Lock()
		defer g.mu.Unlock()
		if len(g.slots) > 0 {
			t.Errorf("%d slots are left", len(g.slots))
		}
	})
}
