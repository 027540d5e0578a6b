package main

import (
	"cmp"
	"fmt"
	"time"
)

var failover = &suite{
	name: "failover", pkg: "test/cluster/internal/scenario", scenarios: 500,
	measures:       []measure{{"lost leases", compareLosses}, {"outage", compareOutages}},
	screeningPairs: 5, confirmationRounds: 5, confirmationPairs: 20,
	describe: func(r result) string {
		return fmt.Sprintf("nodes %v lost leases, outage of %v", r.Lost, r.Outage.Round(time.Millisecond))
	},
}

// tolerance is the difference up to which two outages count as equally long.
const tolerance = time.Second

// compareLosses counts nodes and ignores which they are, because that depends on who happens to win an election.
func compareLosses(a, b result) int { return cmp.Compare(len(a.Lost), len(b.Lost)) }

func compareOutages(a, b result) int {
	if a.Stuck && b.Stuck { // the length of an outage that never ends says nothing
		return 0
	}
	if (a.Outage - b.Outage).Abs() <= tolerance {
		return 0
	}
	return cmp.Compare(a.Outage, b.Outage)
}
