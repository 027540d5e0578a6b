package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// odds gives the probabilities that a run of a scenario loses a lease, and that it has a long outage.
type odds func(seed uint64) (loss, outage float64)

// noisy models a build on which three scenarios in ten have a random outcome, and one always loses a lease.
func noisy(seed uint64) (loss, outage float64) {
	switch seed % 10 {
	case 1:
		return 0.5, 0.5
	case 2:
		return 0.3, 0.05
	case 3:
		return 0.05, 0.3
	case 4:
		return 1, 0
	}
	return 0, 0
}

// noisyExcept is like noisy, but the scenarios that match have the given probabilities.
func noisyExcept(match func(seed uint64) bool, loss, outage float64) odds {
	return func(seed uint64) (float64, float64) {
		if match(seed) {
			return loss, outage
		}
		return noisy(seed)
	}
}

func simulateBuild(rng *rand.Rand, o odds) runner {
	lost := []int{0}
	return func(_ context.Context, seed uint64) (r result, _ error) {
		loss, outage := o(seed)
		if rng.Float64() < loss {
			r.Lost = lost
		}
		if rng.Float64() < outage {
			r.Outage = 5 * time.Second
		}
		return r, nil
	}
}

// The whole decision rule runs on simulated builds, with the default number of scenarios and a fixed source of randomness.
func TestJudge_FailureRates(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates 1,600 verdicts")
	}
	oneScenario := func(seed uint64) bool { return seed == 10 }
	threeScenarios := func(seed uint64) bool { return seed%200 == 10 }
	fifthOfScenarios := func(seed uint64) bool { return seed%10 >= 8 }
	mixed := func(seed uint64) (loss, outage float64) {
		if oneScenario(seed) {
			return 1, 0
		}
		return 0, 0
	}
	for _, c := range []struct {
		name        string
		current     odds
		trials      int
		least, most float64
	}{
		{"equal builds", noisy, 1000, 0, falseAlarmRate},
		{"a better build", noisyExcept(func(seed uint64) bool { return seed%10 == 1 }, 0.1, 0.1), 100, 0, falseAlarmRate},
		{"losses rise from 0 to 30% in one scenario", noisyExcept(oneScenario, 0.3, 0), 200, 0.75, 1},
		{"losses rise from 0 to 30% in three scenarios", noisyExcept(threeScenarios, 0.3, 0), 100, 0.97, 1},
		{"outages rise from 0 to 30% in three scenarios", noisyExcept(threeScenarios, 0, 0.3), 100, 0.97, 1},
		{"losses rise from 0 to 15% in a fifth of the scenarios", noisyExcept(fifthOfScenarios, 0.15, 0), 100, 0.95, 1},
		{"one scenario breaks while the others improve", mixed, 20, 1, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, 2))
			e := experiment{suite: failover, current: simulateBuild(rng, c.current), release: simulateBuild(rng, noisy), parallel: 1}
			failures := 0
			for range c.trials {
				v, err := e.judge(t.Context(), 1, failover.scenarios)
				if err != nil {
					t.Fatal(err)
				}
				if v.failed() {
					failures++
				}
			}
			t.Logf("%d of %d verdicts fail", failures, c.trials)
			if rate := float64(failures) / float64(c.trials); rate < c.least || rate > c.most {
				t.Errorf("the rate of failures is %v, want %v to %v", rate, c.least, c.most)
			}
		})
	}
}

func TestJudge_ReportsARunThatFails(t *testing.T) {
	broken := errors.New("the cluster did not start")
	e := experiment{
		suite:    failover,
		current:  func(context.Context, uint64) (result, error) { return result{}, broken },
		release:  func(context.Context, uint64) (result, error) { return result{}, nil },
		parallel: 2,
	}
	if _, err := e.judge(t.Context(), 1, 10); !errors.Is(err, broken) {
		t.Errorf("got %v, want %v", err, broken)
	}
}

func TestJudge_OnlyListsSuspectsOnceTheVerdictIsCertain(t *testing.T) {
	e := experiment{
		suite:    failover,
		current:  func(context.Context, uint64) (result, error) { return result{Lost: []int{0}}, nil },
		release:  func(context.Context, uint64) (result, error) { return result{}, nil },
		parallel: 1,
	}
	v, err := e.judge(t.Context(), 1, maxConfirmed+1)
	if err != nil || !v.failed() || strings.Count(v.String(), "WORSE") != maxConfirmed || strings.Count(v.String(), "not tested further") != 1 {
		t.Errorf("error %v, want %d confirmed suspects and an untested one:\n%v", err, maxConfirmed, v)
	}
}
