package main

import "testing"

func TestFirstViolation_CountsOnlySafety(t *testing.T) {
	const undecided = "seed 3: 2 holds, 9 operations: history of 5 operations of \"x\": undecided after 30s\n"
	for _, c := range []struct {
		from map[int]string // what the simulation prints, by its first seed
		want int            // 0 for none
	}{
		{map[int]string{1: undecided}, 0},
		{map[int]string{1: "seed 1: 2 holds, 9 operations: G9: no calls were served\n"}, 0},
		{map[int]string{1: undecided, 4: "seed 7: 2 holds, 9 operations: G1: overlap\n"}, 7},
		{map[int]string{1: undecided + "seed 3: 2 holds, 9 operations: G1: overlap\n"}, 3},
	} {
		seed, _, err := firstViolation(10, func(from, _ int) (string, error) { return c.from[from], nil })
		if seed != c.want || (err != nil) != (c.want == 0) {
			t.Errorf("%v: seed %d, %v, want seed %d", c.from, seed, err, c.want)
		}
	}
}
