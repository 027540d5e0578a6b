package main

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestCompareServed_AllowsTheCostOfTurns(t *testing.T) {
	for name, c := range map[string]struct {
		a, b      float64
		saturated bool
		want      int
	}{
		"a few requests fewer":            {0.77, 0.8, false, 0},
		"a tenth less without saturation": {0.72, 0.8, false, 1},
		"a tenth less with saturation":    {0.88, 0.99, true, 0},
		"a fifth less with saturation":    {0.79, 0.99, true, 1},
		"a collapse":                      {0.04, 0.48, true, 1},
		"both serve next to nothing":      {0.01, 0.04, true, 0},
	} {
		a, b := result{Served: c.a, Saturated: c.saturated}, result{Served: c.b, Saturated: c.saturated}
		if got, swapped := compareServed(a, b), compareServed(b, a); got != c.want || swapped != -got {
			t.Errorf("%s: got %d, and %d when swapped; want %d", name, got, swapped, c.want)
		}
	}
}

func waitsOf(seconds ...time.Duration) result {
	r := result{Hold: time.Second}
	for _, s := range seconds {
		r.Waits = append(r.Waits, s*time.Second)
	}
	return r
}

func TestCompareWaits_JudgesEachReplica(t *testing.T) {
	for name, c := range map[string]struct {
		a, b result
		want int
	}{
		"a few holds longer":                      {waitsOf(3, 5), waitsOf(0, 1), 0},
		"twice as long":                           {waitsOf(1, 60), waitsOf(1, 30), 0},
		"a replica starves":                       {waitsOf(1, 30), waitsOf(1, 2), 1},
		"beside one that always waits for longer": {waitsOf(60, 30), waitsOf(60, 2), 1},
		"the others pay for its rescue":           {waitsOf(10, 10), waitsOf(1, 100), -1},
		"a small gain does not excuse starvation": {waitsOf(1, 100), waitsOf(10, 10), 1},
		"another replica starves just as long":    {waitsOf(1, 30), waitsOf(30, 1), 0},
	} {
		if got, swapped := compareWaits(c.a, c.b), compareWaits(c.b, c.a); got != c.want || swapped != -got {
			t.Errorf("%s: got %d, and %d when swapped; want %d", name, got, swapped, c.want)
		}
	}
}

func TestCompareWorkerWaits_AllowsTheTurnsOfOthers(t *testing.T) {
	ordered := result{Hold: time.Second, WorkerWait: 10 * time.Second}
	for wait, want := range map[time.Duration]int{20 * time.Second: 0, time.Minute: 1} {
		r := result{Hold: time.Second, WorkerWait: wait}
		if got, swapped := compareWorkerWaits(r, ordered), compareWorkerWaits(ordered, r); got != want || swapped != -got {
			t.Errorf("%v: got %d, and %d when swapped; want %d", wait, got, swapped, want)
		}
	}
}

// On both simulated builds, a replica starves by chance in one scenario of five.
func TestJudge_FailureRatesOfWaiting(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	build := func(starvingSeed uint64) runner {
		return func(_ context.Context, seed uint64) (result, error) {
			if seed == starvingSeed || (seed%5 == 0 && rng.IntN(2) == 0) {
				return waitsOf(1, 30), nil
			}
			return waitsOf(1, 1), nil
		}
	}
	const trials = 500
	alarms := 0
	for range trials {
		v, err := experiment{waiting, build(0), build(0), 1}.judge(t.Context(), 1, waiting.scenarios)
		if err != nil {
			t.Fatal(err)
		}
		if v.failed() {
			alarms++
		}
		v, err = experiment{waiting, build(7), build(0), 1}.judge(t.Context(), 1, waiting.scenarios)
		if err != nil || !strings.Contains(v.String(), "WORSE longest wait in seed 7:") {
			t.Fatalf("error %v, want a finding for the replica that always starves:\n%v", err, v)
		}
	}
	if alarms > trials*falseAlarmRate {
		t.Errorf("equal builds fail in %d of %d trials", alarms, trials)
	}
}
