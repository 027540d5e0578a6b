package sim

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/raftlease/raftlease/internal/testkit/oracle"
)

// Result describes what a run did, and the violations that it found.
type Result struct {
	Options                // the options used, including defaults and randomly drawn values
	FaultsInjected     int // the number of injected faults
	Elections          int // the number of elections after the first
	AvailabilityChecks int // how often the availability guarantee applied and was checked
	Coverage           Coverage
	Holds              int
	Operations         int
	LeasesLost         int // leases that steady holders lost while their process was running
	LateAcquires       int // acquires with a delayed first attempt, whose grants were released
	OrphanedGrants     int // grants that those attempts have left, which no caller has
	QueuedPermits      int // permits that the leader's queue has granted
	QueuedSets         int // the same for sets of names
	Installs           Installs
	Violations         []error
	Trace              []string // the faults and the cluster's events, in order

	holds []oracle.Hold
	ops   []oracle.Operation
}

// String returns a one-line summary.
func (r Result) String() string {
	load := ""
	if r.SteadyLoad {
		load = " under steady load"
	}
	return fmt.Sprintf("seed %d: %d faults of %v%s, %d elections, %d holds, %d operations", r.Seed, r.FaultsInjected, r.Faults, load,
		r.Elections, r.Holds, r.Operations)
}

// Fingerprint returns a hash of the trace. It is equal for two runs with the same events at the same times and in
// the same order.
func (r Result) Fingerprint() string {
	h := sha256.New()
	for _, line := range r.Trace {
		fmt.Fprintln(h, line)
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// CheckOracles checks the run's holds and history, and adds any violations to r. Call it outside the synctest bubble,
// because its time limit needs real time.
func (r *Result) CheckOracles() {
	r.Violations = append(r.Violations, oracle.CheckHolds(r.holds)...)
	if err := oracle.CheckHistory(r.ops, historyCheckLimit); err != nil {
		r.Violations = append(r.Violations, err)
	}
}
