package main

import (
	"context"
	"slices"
	"time"
)

// suite is one kind of scenario, and how it is judged.
type suite struct {
	name      string
	pkg       string // its test binary prints the result of a seed
	scenarios int    // how many are drawn by default
	measures  []measure
	describe  func(result) string

	// screeningPairs is how often every scenario runs on each build.
	screeningPairs int
	// A suspect runs in up to confirmationRounds rounds of confirmationPairs pairs, with a test after each round.
	confirmationRounds, confirmationPairs int
}

// result has the parts of scenario.Result and waiting.Result that the comparison needs.
type result struct {
	Scenario string

	Lost   []int
	Outage time.Duration
	Stuck  bool

	Hold       time.Duration
	Saturated  bool
	Served     float64
	Waits      []time.Duration
	WorkerWait time.Duration
}

// pair holds two consecutive runs of one scenario, one on each build.
type pair struct{ current, release result }

// measure is one respect in which a run can be worse than another. The measures are judged separately, so that a
// shorter outage cannot hide a lost lease.
type measure struct {
	name string
	// compare returns 1 if a is worse than b, -1 if it is better, and 0 otherwise. Swapping the arguments must only
	// change the sign: chanceOfSum relies on that.
	compare func(a, b result) int
}

// signs returns the comparison of the current build with the release in each pair.
func (m measure) signs(pairs []pair) (signs []int) {
	for _, p := range pairs {
		signs = append(signs, m.compare(p.current, p.release))
	}
	return signs
}

// runner executes a scenario once on one build.
type runner func(ctx context.Context, seed uint64) (result, error)

// experiment compares two builds.
type experiment struct {
	*suite
	current, release runner
	parallel         int // how many scenarios run at a time
}

// runPairs runs a scenario n times on each build. The builds take turns and swap their order in every pair, so that a
// change in the machine's load affects both alike.
func (e experiment) runPairs(ctx context.Context, seed uint64, n int) (pairs []pair, err error) {
	pairs = make([]pair, n)
	for i := range pairs {
		turns := []struct {
			run  runner
			into *result
		}{{e.current, &pairs[i].current}, {e.release, &pairs[i].release}}
		if (seed+uint64(i))%2 == 1 {
			slices.Reverse(turns)
		}
		for _, turn := range turns {
			*turn.into, err = turn.run(ctx, seed)
			if err != nil {
				return nil, err
			}
		}
	}
	return pairs, nil
}

// describePair returns a line for each run of p.
func (s *suite) describePair(p pair) string {
	return "\n      candidate: " + s.describe(p.current) + "\n      release:   " + s.describe(p.release)
}
