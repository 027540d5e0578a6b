package main

import (
	"cmp"
	"fmt"
	"math"
	"time"
)

// A run of this suite is expensive and its results vary little, so it spends its runs on many scenarios, and drops a suspect early.
var waiting = &suite{
	name: "waiting", pkg: "test/cluster/internal/waiting", scenarios: 80,
	measures:       []measure{{"requests served", compareServed}, {"longest wait", compareWaits}, {"wait of a worker", compareWorkerWaits}},
	screeningPairs: 1, confirmationRounds: 8, confirmationPairs: 3,
	describe: describeWaiting,
}

const (
	// servedTolerance is the share of the capacity by which two runs may differ and count as equal.
	servedTolerance = 0.04
	// turnCost is the share of its rate that a saturated process may lose besides, because it gives others a turn.
	turnCost = 0.1

	// Two waits count as equally long unless one exceeds waitFactor times the other, plus waitHolds holds and waitSlack.
	// A longest wait is an extreme value, and a single lost race adds a hold or a poll to it.
	waitFactor = 2
	waitHolds  = 3
	waitSlack  = 500 * time.Millisecond
)

func compareServed(a, b result) int {
	tolerance := servedTolerance
	if a.Saturated {
		tolerance += turnCost * max(a.Served, b.Served)
	}
	if math.Abs(a.Served-b.Served) <= tolerance {
		return 0
	}
	return cmp.Compare(b.Served, a.Served)
}

// compareWaits compares each replica with itself. If several differ, the one with the longest wait decides, because a
// replica that starved can only get its turns from the others.
func compareWaits(a, b result) int {
	var longest [2]time.Duration // of the replicas that wait clearly longer in a, and in b
	for i := range a.Waits {
		waits := [2]time.Duration{a.Waits[i], b.Waits[i]}
		for run, wait := range waits {
			if isClearlyLonger(wait, waits[1-run], a.Hold) {
				longest[run] = max(longest[run], wait)
			}
		}
	}
	return cmp.Compare(longest[0], longest[1])
}

func compareWorkerWaits(a, b result) int {
	if isClearlyLonger(max(a.WorkerWait, b.WorkerWait), min(a.WorkerWait, b.WorkerWait), a.Hold) {
		return cmp.Compare(a.WorkerWait, b.WorkerWait)
	}
	return 0
}

func isClearlyLonger(wait, other, hold time.Duration) bool {
	return wait > waitFactor*other+waitHolds*hold+waitSlack
}

func describeWaiting(r result) string {
	text := fmt.Sprintf("%3.0f%% of the capacity served, longest waits", 100*r.Served)
	for _, wait := range r.Waits {
		text += fmt.Sprint(" ", wait.Round(10*time.Millisecond))
	}
	if r.WorkerWait > 0 {
		text += fmt.Sprint(", of a worker ", r.WorkerWait.Round(10*time.Millisecond))
	}
	return text
}
