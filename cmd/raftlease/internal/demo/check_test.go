package demo

import (
	"testing"
	"time"
)

func TestCheckLossOnRaft(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		change func(*ledger)
		want   bool
	}{
		"the holder outlasts the TTL": {func(*ledger) {}, true},
		"no data was lost":            {func(l *ledger) { l.loss = dataLoss{} }, false},
		"the grant only ran out":      {func(l *ledger) { l.writes[0].at = 12 * s }, false},
		"the lease was granted again": {func(l *ledger) { l.writes[0].token = 2 }, false},
		"the holder was fenced":       {func(l *ledger) { l.writes[0].accepted = false }, false},
	} {
		l := ledger{loss: dataLoss{"a", 1, 10 * s}, writes: []resourceWrite{{node: "a", token: 1, at: 14 * s, accepted: true}}}
		c.change(&l)
		if got := l.checkLossOnRaft(); got.Passed != c.want {
			t.Errorf("%s: got %+v, want it to pass: %v", name, got, c.want)
		}
	}
}

func TestCheckLossOnSQL(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		change func(*ledger)
		want   bool
	}{
		"fencing rejects one of two holders": {func(*ledger) {}, true},
		"no data was lost":                   {func(l *ledger) { l.loss = dataLoss{} }, false},
		"no second holder":                   {func(l *ledger) { l.tenures = l.tenures[:1] }, false},
		"consecutive holders":                {func(l *ledger) { l.tenures[0].stoppedAt = 10 * s }, false},
		"the overlap outlasts the TTL":       {func(l *ledger) { l.tenures[0].deadline = 15 * s }, false},
		"the token repeats":                  {func(l *ledger) { l.tenures[1].token = 1 }, false},
		"no stale write":                     {func(l *ledger) { l.writes = l.writes[:1] }, false},
		"one stale write is accepted":        {func(l *ledger) { l.writes[2].accepted = true }, false},
	} {
		l := ledger{
			loss:    dataLoss{"x", 1, 10 * s},
			tenures: []tenure{{node: "x", token: 1, startedAt: s, deadline: 13 * s}, {node: "y", token: 2, startedAt: 11 * s, deadline: 20 * s}},
			writes: []resourceWrite{
				{node: "y", token: 2, at: 11 * s, accepted: true}, {node: "x", token: 1, at: 12 * s}, {node: "x", token: 1, at: 13 * s},
			},
		}
		c.change(&l)
		if got := l.checkLossOnSQL(); got.Passed != c.want {
			t.Errorf("%s: got %+v, want it to pass: %v", name, got, c.want)
		}
	}
}

// Only the grant that the database lost may overlap with a later one.
func TestCheckExclusion_ExemptsOnlyForgottenGrants(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		l := ledger{
			tenures: []tenure{{node: "x", token: 1, startedAt: 1, deadline: 3, forgotten: forgotten}, {node: "y", token: 2, startedAt: 2, deadline: 4}},
			writes:  []resourceWrite{{node: "y", token: 2, at: 2, accepted: true}},
		}
		if got := l.checkExclusion(); got.Passed != forgotten {
			t.Errorf("forgotten %v: got %+v", forgotten, got)
		}
	}
}
