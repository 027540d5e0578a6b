package main

import (
	"math"
	"testing"
)

func TestChanceOfSum_MatchesACountOfAllSigns(t *testing.T) {
	for _, differences := range [][]int{nil, {0, 0}, {1}, {-1}, {1, 1, 1, 1, 1}, {1, -1, 1, 0, 1}, {5, -2, 3, 1, -1, 4, 0, 2}} {
		atLeast, all := 0, 1<<len(differences)
		for flips := range all {
			total := 0
			for i, d := range differences {
				total += d * (1 - 2*(flips>>i&1))
			}
			if total >= sum(differences) {
				atLeast++
			}
		}
		if got, want := chanceOfSum(differences), float64(atLeast)/float64(all); math.Abs(got-want) > 1e-12 {
			t.Errorf("%v: got %v, want %v", differences, got, want)
		}
	}
}
