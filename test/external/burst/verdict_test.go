package burst

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
)

// The kinds of damage, which the package comment defines.
const (
	lost = iota
	repeated
	falselyFailed
)

var countNames = [...]string{lost: "lost", repeated: "repeated", falselyFailed: "falsely failed"}

// damage has the number of times of each kind in one trial.
type damage [len(countNames)]int

// sample has the trials of one build in one scenario.
type sample []damage

// counts returns one count of each trial, in ascending order.
func (s sample) counts(kind int) (counts []int) {
	for _, d := range s {
		counts = append(counts, d[kind])
	}
	slices.Sort(counts)
	return counts
}

func (s sample) String() string {
	text := fmt.Sprint(len(s), " trials:")
	for kind, name := range countNames {
		text += fmt.Sprintf(" %5.1f (%3d) %s", mean(s.counts(kind)), slices.Max(s.counts(kind)), name)
	}
	return text
}

// looksWorse reports whether any count of s exceeds the margin, which in a few trials may be chance.
func (s sample) looksWorse(released sample) bool {
	for kind := range countNames {
		if exceedsMargin(s.counts(kind), released.counts(kind)) {
			return true
		}
	}
	return false
}

// exceedsMargin reports whether the mean of got is more than 1.5 times that of released, plus 1% of the jobs.
func exceedsMargin(got, released []int) bool { return mean(got) > 1.5*mean(released)+jobCount/100 }

// isClearlyWorse reports whether got exceeds the margin, and is also the higher one in 85% of all pairs of trials, where a tie
// counts half. That is the Mann-Whitney test, which no outlier can decide. With nine trials each of equal builds, its chance
// is about 0.5%.
func isClearlyWorse(got, released []int) bool {
	higher := 0.0
	for _, a := range got {
		for _, b := range released {
			higher += float64(cmp.Compare(a, b)+1) / 2
		}
	}
	return exceedsMargin(got, released) && higher >= 0.85*float64(len(got)*len(released))
}

func mean(counts []int) (m float64) {
	for _, n := range counts {
		m += float64(n) / float64(len(counts))
	}
	return m
}

func TestVerdict_NeedsALargeAndConsistentDifference(t *testing.T) {
	released := []int{0, 1, 1, 2, 2, 3, 3, 4, 4}
	for name, c := range map[string]struct {
		got   []int
		worse bool
	}{
		"equal":            {released, false},
		"better":           {make([]int, 9), false},
		"slightly higher":  {[]int{5, 5, 5, 5, 5, 6, 6, 6, 6}, false},
		"two outliers":     {[]int{0, 1, 1, 2, 2, 3, 3, 200, 200}, false},
		"mostly far worse": {[]int{2, 30, 35, 40, 50, 60, 70, 90, 108}, true},
	} {
		if got := isClearlyWorse(c.got, released); got != c.worse {
			t.Errorf("%s: clearly worse is %v, want %v", name, got, c.worse)
		}
	}
}
