package compare

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/timing"
)

var updateDocument = flag.Bool("write", false, "write what TestCompare measured into README.md")

// TestTradeOff is the short form of TestCompare. It needs only Go, because SQLite takes the place of PostgreSQL.
func TestTradeOff(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real leases to expire")
	}
	printTable(measureScenarios(t, scenario.scriptsWithoutServer))
}

// TestCompare runs the same scenarios on both stores. It checks the outcomes that README.md states, and prints
// the measurements as that document's table. Holders must overlap exactly where the document says so (G1, G3, G4).
func TestCompare(t *testing.T) {
	// These subtests mostly wait, and measure no time, so they run beside the others.
	var nightly sync.WaitGroup
	nightly.Go(func() {
		for _, sc := range nightlyScenarios {
			t.Run("nightly job/"+sc.name+"/PostgreSQL", sc.runOnPostgres)
			t.Run("nightly job/"+sc.name+"/Raft", sc.runOnRaft)
		}
	})
	rows := measureScenarios(t, scenario.scripts)
	nightly.Wait()
	printTable(rows)
	if err := checkComplete(rows); err != nil {
		fmt.Println(err)
	}
	if *updateDocument && !t.Failed() {
		must(t, writeTable(documentPath, rows))
	}
}

// measureScenarios runs and checks the selected scripts of each scenario. It returns a row of the table for each script
// that ran to its end.
func measureScenarios(t *testing.T, selectScripts func(scenario) []storeScript) [][]string {
	rows := make([][][]string, len(scenarios))
	t.Run("scenarios", func(t *testing.T) {
		for i, sc := range scenarios {
			scripts := selectScripts(sc)
			rows[i] = make([][]string, len(scripts))
			for k, script := range scripts {
				t.Run(sc.name+"/"+script.store, func(t *testing.T) {
					t.Parallel()
					rows[i][k] = append([]string{sc.name, script.store}, script.measure(t)...)
				})
			}
		}
	})
	return slices.DeleteFunc(slices.Concat(rows...), func(row []string) bool { return row == nil })
}

// storeScript is a script with the store on which it runs.
type storeScript struct {
	store string
	open  func(t testing.TB, ttl time.Duration) *testbed
	script
}

// longerTTLs are for the repeats of a script. The longest lets a testbed settle within waitLimit.
var longerTTLs = []time.Duration{10 * time.Second, 30 * time.Second}

// measure runs and checks the script, and returns its cells in the table.
//
// Two holders show only if the second starts before the first renews or expires. A busy machine can miss that window, so
// measure then widens it with a longer TTL. The test fails if none shows the overlap.
func (x storeScript) measure(t testing.TB) (cells []string) {
	t.Helper()
	for _, used := range append([]time.Duration{ttl}, longerTTLs...) {
		s := x.open(t, used)
		o := x.runOn(s)
		x.check(t, o, used)
		if cells = o.row(); used != ttl {
			cells[0] += fmt.Sprintf(" with a TTL of %g s", used.Seconds())
		}
		if !x.wantOverlap || o.overlap > 0 {
			return cells
		}
		timing.Errorf(t, "no overlap with a TTL of %v, want two holders", used)
		s.a.Kill()
		s.b.Kill()
	}
	t.Errorf("no overlap with a TTL of %v or of %v, want two holders", ttl, longerTTLs)
	return cells
}

// scripts returns the scenario's script for each store.
func (x scenario) scripts() []storeScript {
	all := []storeScript{{"PostgreSQL", openPostgres, x.sql}, {"Raft", openRaft, x.raft}}
	if x.raftWithRecord != nil {
		all = append(all, storeScript{"Raft with a cluster record", openRaftWithRegistry, *x.raftWithRecord})
	}
	return all
}

// scriptsWithoutServer returns the scenario's scripts for SQLite and Raft, or none if it has no script for SQLite.
func (x scenario) scriptsWithoutServer() []storeScript {
	if x.runOnSQLite == nil {
		return nil
	}
	onSQLite := x.sql
	onSQLite.run = x.runOnSQLite
	return []storeScript{{"SQLite", openSQLite, onSQLite}, {"Raft", openRaft, x.raft}}
}

func (x script) runOn(s *testbed) outcome {
	s.t.Helper()
	x.run(s)
	s.awaitSettled()
	return s.outcome()
}

// check compares the outcome of a script with its expectations. It leaves a missing overlap to measure.
func (x script) check(t testing.TB, o outcome, ttl time.Duration) {
	t.Helper()
	if o.overlap > 0 && !x.wantOverlap {
		t.Errorf("two holders for %v, want no overlap", o.overlap)
	}
	if o.overlap > ttl {
		t.Errorf("two holders for %v, want at most the ttl, %v", o.overlap, ttl)
	}
	if got := o.staleWrites(); got != x.wantStale {
		report := timing.Errorf // whether a write is late depends on real time, but what the fence does with it does not
		if got == staleAccepted || (o.overlap > 0 && got == staleRejected) {
			report = testing.TB.Errorf
		}
		report(t, "%d stale writes were rejected and %d accepted, want %v (G7)", o.rejected, o.accepted, x.wantStale)
	}
	switch {
	case o.overlap > 0 && len(o.violations) == 0:
		t.Error("the oracle finds no overlap")
	case !x.wantOverlap:
		for _, violation := range o.violations {
			t.Error(violation)
		}
	}
	if t.Failed() {
		t.Logf("holds: %v", o.holds)
	}
}
