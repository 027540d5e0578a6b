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
	failedCheckpoints
	startDelay
	checkpointDelay
)

var damageNames = [...]string{
	lost: "lost", repeated: "repeated", falselyFailed: "falsely failed",
	failedCheckpoints: "failed checkpoints", startDelay: "ms to start", checkpointDelay: "ms to save",
}

// damage has the number of each kind in one trial. Delays are in milliseconds.
type damage [len(damageNames)]int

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
	for kind, name := range damageNames {
		text += fmt.Sprintf("  %.1f (%d) %s", mean(s.counts(kind)), slices.Max(s.counts(kind)), name)
	}
	return text
}

// checkPromises returns an error if one trial has more damage than the manual allows.
func (s *scenario) checkPromises(d damage) error {
	switch cost := d[lost] + d[repeated] + d[falselyFailed]; {
	case s.fault != "kill" && d[lost] > 0:
		return fmt.Errorf("%d times are lost without a kill, want 0", d[lost])
	case s.boundsKill() && cost > maxKillCost:
		return fmt.Errorf("the kill has cost %d times, want at most %d", cost, maxKillCost)
	}
	return nil
}

// findWorse returns the kinds of damage for which isWorse is true of the candidate and the build with the given index.
func (s *scenario) findWorse(build int, isWorse func(m margin, got, released []int) bool) (kinds []int) {
	for kind := range damageNames {
		if s.boundsKill() && kind <= falselyFailed {
			continue
		}
		m := margin{1.5, float64(s.program.Jobs) / 100}
		if kind >= startDelay {
			m = margin{1.25, 500}
		}
		if isWorse(m, s.samples[0].counts(kind), s.samples[build].counts(kind)) {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

// margin is by how much the candidate's mean may exceed that of a release.
type margin struct{ factor, plus float64 }

// isExceeded compares only the means, so in a few trials it may be true by chance.
func (m margin) isExceeded(got, released []int) bool {
	return mean(got) > m.factor*mean(released)+m.plus
}

// isClearlyExceeded reports whether got exceeds the margin, and is also the higher one in 85% of all pairs of trials, where a tie
// counts half. That is the Mann-Whitney test, which no outlier can decide. With nine trials each of equal builds, its chance
// is about 0.5%.
func (m margin) isClearlyExceeded(got, released []int) bool {
	higher := 0.0
	for _, a := range got {
		for _, b := range released {
			higher += float64(cmp.Compare(a, b)+1) / 2
		}
	}
	return m.isExceeded(got, released) && higher >= 0.85*float64(len(got)*len(released))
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
		if got := (margin{1.5, 3}).isClearlyExceeded(c.got, released); got != c.worse {
			t.Errorf("%s: clearly worse is %v, want %v", name, got, c.worse)
		}
	}
}

func TestVerdict_OnlyAKillMayLoseATime(t *testing.T) {
	for _, s := range newScenarios() {
		if err := s.checkPromises(damage{lost: 1}); (err == nil) != (s.fault == "kill") {
			t.Errorf("%s/%s: one lost time yields %v", s.store, s.name, err)
		}
	}
}

func TestVerdict_ComparesDelays(t *testing.T) {
	s := scenario{samples: []sample{{{startDelay: 6000, checkpointDelay: 400}}, {{startDelay: 4000, checkpointDelay: 10}}}}
	if got := s.findWorse(1, margin.isClearlyExceeded); !slices.Equal(got, []int{startDelay}) {
		t.Errorf("the kinds %v are worse, want only the delay of a start", got)
	}
}
