package burst

import "time"

// maxKillCost is the number of times that a kill may lose or repeat on PostgreSQL: twice a runner's concurrent calls.
const maxKillCost = 2 * 64

// scenario is one program with one fault on one store.
type scenario struct {
	store, name string
	program     program
	roundTrip   time.Duration // of the network, from just before the burst
	fault       string        // a key of faults
	faultAt     int           // the number of calls after which the fault begins

	samples []sample // for each build
}

// newScenarios returns all scenarios. Long round trips stand in for many jobs, so that the results depend little on the processor.
func newScenarios() (all []*scenario) {
	const near, far = 20 * time.Millisecond, 100 * time.Millisecond
	for _, store := range []string{"raft", "postgres"} {
		for _, fault := range []string{"stop", "kill", "outage", "silent", "slow"} {
			all = append(all, &scenario{store: store, name: fault, program: program{Jobs: 300}, fault: fault, faultAt: 100})
		}
	}
	crowd := program{Jobs: 48, MaxRuns: 8, Checkpoints: true, Loops: 80}
	return append(all, []*scenario{
		{store: "raft", name: "crowd", program: crowd, roundTrip: near, fault: "none", faultAt: 1},
		{store: "postgres", name: "crowd", program: crowd, roundTrip: far, fault: "none", faultAt: 1},
		// The last job starts after about 18 s, or 33 s with half as many concurrent calls.
		{store: "postgres", name: "catch-up", program: program{Jobs: 500, CatchUp: 28 * time.Second}, roundTrip: 2 * far, fault: "none", faultAt: 1},
		{store: "postgres", name: "checkpoints", program: program{Jobs: 400, Checkpoints: true}, roundTrip: near, fault: "kill", faultAt: 380},
		// A lone checkpoint meets a dead connection. Many calls would use those up, and mostly get new ones.
		{store: "postgres", name: "failover", program: program{Jobs: 8, LoneCheckpoint: true}, roundTrip: near / 4, fault: "failover", faultAt: 1},
	}...)
}

// boundsKill reports whether maxKillCost takes the place of comparing the times, because releases differ in their concurrent calls.
func (s *scenario) boundsKill() bool { return s.fault == "kill" && s.store == "postgres" }
