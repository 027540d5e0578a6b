package main

import (
	"testing"
	"time"
)

func TestMeasures_CompareTwoRuns(t *testing.T) {
	for name, c := range map[string]struct {
		a, b           result
		losses, outage int
	}{
		"equal":                   {},
		"one more node loses":     {a: result{Lost: []int{0, 1}}, b: result{Lost: []int{0}}, losses: 1},
		"another node loses":      {a: result{Lost: []int{1}}, b: result{Lost: []int{0}}},
		"a second slower":         {a: result{Outage: 2 * time.Second}, b: result{Outage: time.Second}},
		"over a second slower":    {a: result{Outage: 2100 * time.Millisecond}, b: result{Outage: time.Second}, outage: 1},
		"neither recovers":        {a: result{Outage: time.Minute, Stuck: true}, b: result{Outage: 20 * time.Second, Stuck: true}},
		"only one recovers":       {a: result{Outage: 20 * time.Second, Stuck: true}, b: result{Outage: time.Second}, outage: 1},
		"faster, but with a cost": {a: result{Lost: []int{0}}, b: result{Outage: 5 * time.Second}, losses: 1, outage: -1},
	} {
		t.Run(name, func(t *testing.T) {
			if got, swapped := compareLosses(c.a, c.b), compareLosses(c.b, c.a); got != c.losses || swapped != -got {
				t.Errorf("losses: got %d, and %d when swapped; want %d", got, swapped, c.losses)
			}
			if got, swapped := compareOutages(c.a, c.b), compareOutages(c.b, c.a); got != c.outage || swapped != -got {
				t.Errorf("outage: got %d, and %d when swapped; want %d", got, swapped, c.outage)
			}
		})
	}
}
