package waiting

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

var (
	scenarioSeed = flag.Uint64("waiting.seed", 1, "the scenario that TestRun_PrintsAResult runs")
	verbose      = flag.Bool("waiting.log", false, "print what the nodes and the callers log")
)

func newLogger() *slog.Logger {
	if *verbose {
		return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	return slog.New(slog.DiscardHandler)
}

func runInBubble(t *testing.T, s Scenario) (r Result) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var err error
		r, err = Run(s, newLogger())
		if err != nil {
			t.Fatalf("%v: %v", s, err)
		}
	})
	return r
}

// tools/regressions runs this test for each seed, and reads the line that it prints.
func TestRun_PrintsAResult(t *testing.T) {
	line, err := json.Marshal(runInBubble(t, Draw(*scenarioSeed)))
	if err != nil {
		t.Fatal(err)
	}
	fmt.Printf("result: %s\n", line)
}

// On SQL, each hold outlasts the TTL, so the model of the database also has to renew.
func TestRun_ServesALightLoadOnEveryStore(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs eight scenarios")
	}
	for store, hold := range map[storeKind]time.Duration{embedded: 100 * time.Millisecond, clients: 100 * time.Millisecond, polledSQL: 20 * time.Second, listeningSQL: 20 * time.Second} {
		for _, permits := range []int{0, 2} {
			s := Scenario{store: store, delay: time.Millisecond, permits: permits, hold: hold, loads: [replicas]float64{0.25, 0.25}, limit: 30 * hold}
			r := runInBubble(t, s)
			if math.Abs(r.Served-0.5) > 0.1 || r.Waits[0] < hold/2 || r.Waits[0] > 15*hold || r.Waits[2] != 0 {
				t.Errorf("got %+v, want half of the capacity served, and waits of a few holds on the replicas that ask", r)
			}
		}
	}
}

// refusingStore never grants a lease.
type refusingStore struct{ lease.Store }

func (refusingStore) Acquire(_ context.Context, name, _ string, ttl time.Duration) (lease.Grant, error) {
	return lease.Grant{}, &lease.HeldError{Name: name, Owner: "another", Token: 1, Remaining: ttl}
}

func TestApplyLoad_MeasuresWorkersAndAStarvedReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		s := Scenario{hold: time.Second, workers: [replicas]int{4}, loads: [replicas]float64{1: 2}, limit: 5 * time.Second, isMaxWait: true}
		r, err := s.applyLoad([]lease.Store{store, refusingStore{store}, store}, newLogger())
		if err != nil || r.Served < 0.99 || r.WorkerWait != 3*time.Second || r.Waits[0] != time.Second || r.Waits[1] < s.length()*9/10 {
			t.Errorf("got %+v, %v; want the whole capacity served, workers that wait for 3s, and a replica that always waits", r, err)
		}
	})
}

// Each request is granted just before its deadline, which serves its replica no better than a refusal.
func TestApplyLoad_ALateGrantEndsNoWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		s := Scenario{hold: time.Second, loads: [replicas]float64{20}, limit: 5 * time.Second}
		r, err := s.applyLoad([]lease.Store{store, store, store}, newLogger())
		if err != nil || r.Served > 0.1 || r.Waits[0] < s.length()*9/10 {
			t.Errorf("got %+v, %v; want almost nothing served, and a replica that always waits", r, err)
		}
	})
}

func TestApplyLoad_ReportsTwoHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := memstore.New(), memstore.New()
		defer a.Close()
		defer b.Close()
		s := Scenario{hold: time.Second, workers: [replicas]int{1, 1}}
		if _, err := s.applyLoad([]lease.Store{a, b, b}, newLogger()); err == nil {
			t.Error("no error for replicas with separate stores")
		}
	})
}
