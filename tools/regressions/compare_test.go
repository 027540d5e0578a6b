package main

import (
	"testing"
	"time"
)

// replayResults returns the given results in turn, and counts the calls.
func replayResults(calls *int, results ...result) func(int) (result, error) {
	return func(repetition int) (result, error) {
		*calls++
		return results[repetition%len(results)], nil
	}
}

func TestCompare(t *testing.T) {
	fast, slow := result{Outage: time.Second}, result{Outage: 2100 * time.Millisecond}
	lost := func(nodes ...int) result { return result{Lost: nodes, Outage: time.Second} }
	for name, c := range map[string]struct {
		current, release []result
		want             string
		runs             int
	}{
		"equal":               {[]result{lost(0)}, []result{lost(0)}, "", 1},
		"better":              {[]result{fast}, []result{slow}, "", 1},
		"a second slower":     {[]result{{Outage: 2 * time.Second}}, []result{fast}, "", 1},
		"neither recovers":    {[]result{{Outage: time.Minute, Stuck: true}}, []result{{Outage: 20 * time.Second, Stuck: true}}, "", 1},
		"slower by chance":    {[]result{slow, fast, fast}, []result{fast}, "", 3},
		"a loss by chance":    {[]result{lost(1), fast, fast}, []result{fast}, "", 3},
		"mostly slower":       {[]result{slow, fast}, []result{fast}, "no grant for 2.1 s instead of 1.0 s", repetitions},
		"another node's loss": {[]result{lost(1), lost(1, 2), fast}, []result{lost(0)}, "nodes [1] lose their leases instead of [0]", repetitions},
	} {
		t.Run(name, func(t *testing.T) {
			var runs, releaseRuns int
			got, err := compare(replayResults(&runs, c.current...), replayResults(&releaseRuns, c.release...))
			if err != nil || got.regression != c.want || runs != c.runs {
				t.Errorf("got %q after %d runs, want %q after %d; error: %v", got.regression, runs, c.want, c.runs, err)
			}
		})
	}
}
