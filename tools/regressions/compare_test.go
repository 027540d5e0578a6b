package main

import (
	"context"
	"testing"
)

func TestRunPairs_AlternatesTheBuilds(t *testing.T) {
	var order string
	named := func(name string) runner {
		return func(context.Context, uint64) (result, error) {
			order += name
			return result{Scenario: name}, nil
		}
	}
	pairs, err := experiment{current: named("c"), release: named("r")}.runPairs(t.Context(), 2, 3)
	if err != nil || order != "crrccr" {
		t.Fatalf("ran in the order %q, want crrccr; error: %v", order, err)
	}
	for i, p := range pairs {
		if p.current.Scenario != "c" || p.release.Scenario != "r" {
			t.Errorf("pair %d has the results of the wrong builds: %+v", i, p)
		}
	}
}
