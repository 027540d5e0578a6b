package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// tolerance is how much longer an outage may be than on a release.
	tolerance = time.Second
	// repetitions is how often a scenario runs on each build while the medians look worse. It is odd.
	repetitions = 7
)

// result is the part of scenario.Result that the comparison needs.
type result struct {
	Scenario string
	Lost     []int
	Outage   time.Duration
	Stuck    bool
}

// comparison is the outcome of one scenario on two builds.
type comparison struct {
	current, release result // the first runs
	regression       string // what is worse in the medians; empty if nothing is
}

// compare runs a scenario on two builds. Each function returns the result of the repetition with the given index.
func compare(current, release func(repetition int) (result, error)) (c comparison, err error) {
	var ours, theirs []result
	for i := range repetitions {
		a, err := current(i)
		if err != nil {
			return c, err
		}
		b, err := release(i)
		if err != nil {
			return c, err
		}
		ours, theirs = append(ours, a), append(theirs, b)
		c.current, c.release = ours[0], theirs[0]
		if len(ours)%2 == 0 {
			continue
		}
		c.regression = describeRegression(median(ours), median(theirs))
		if c.regression == "" {
			break
		}
	}
	return c, nil
}

// describeRegression says in what way current is worse than release, or returns "".
func describeRegression(current, release result) string {
	var worse []string
	lost := slices.DeleteFunc(slices.Clone(current.Lost), func(node int) bool { return slices.Contains(release.Lost, node) })
	if len(lost) > 0 {
		worse = append(worse, fmt.Sprintf("nodes %v lose their leases instead of %v", current.Lost, release.Lost))
	}
	if current.Outage > release.Outage+tolerance && !release.Stuck { // the length of an outage that never ends says nothing
		worse = append(worse, fmt.Sprintf("no grant for %.1f s instead of %.1f s", current.Outage.Seconds(), release.Outage.Seconds()))
	}
	return strings.Join(worse, ", and ")
}

// median returns the median outage of several runs, and the nodes that lose their leases in most of them.
func median(runs []result) (m result) {
	losses := map[int]int{}
	for _, r := range runs {
		for _, node := range r.Lost {
			losses[node]++
			if losses[node] == len(runs)/2+1 {
				m.Lost = append(m.Lost, node)
			}
		}
	}
	slices.Sort(m.Lost)
	byOutage := slices.SortedFunc(slices.Values(runs), func(a, b result) int { return cmp.Compare(a.Outage, b.Outage) })
	m.Outage, m.Stuck = byOutage[len(runs)/2].Outage, byOutage[len(runs)/2].Stuck
	return m
}

// summary counts the comparisons with one release.
type summary struct {
	scenarios, looksWorse, looksBetter int
	worseSeeds                         []uint64 // the scenarios that are worse in the medians
}

func (s *summary) add(seed uint64, c comparison) {
	s.scenarios++
	if describeRegression(c.current, c.release) != "" {
		s.looksWorse++
	}
	if describeRegression(c.release, c.current) != "" {
		s.looksBetter++
	}
	if c.regression != "" {
		s.worseSeeds = append(s.worseSeeds, seed)
	}
}

func (s summary) String() string {
	return fmt.Sprintf("%d scenarios; the first run was better in %d and worse in %d; %d stay worse in the median of %d runs",
		s.scenarios, s.looksBetter, s.looksWorse, len(s.worseSeeds), repetitions)
}
