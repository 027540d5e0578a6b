package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	// falseAlarmRate bounds the probability that equal builds fail a suite. The tests of the totals share one half of
	// it, and the tests of the suspects share the other half.
	falseAlarmRate = 0.01
	// minExcess is the share of a suspect's pairs by which the worse ones must outnumber the better ones for another
	// round to be worth its time. Giving up early cannot cause a false alarm.
	minExcess = 0.1
	// After maxConfirmed suspects of one measure are confirmed, the verdict is certain, and its other suspects are only listed.
	maxConfirmed = 2
)

// finding is the outcome of one significance test.
type finding struct {
	subject              string
	pairs, worse, better int
	p                    float64
	significant          bool
	example              string // for a confirmed suspect: its scenario, and a pair in which it was worse
}

// newFinding tests groups of signs. The signs within a group come from one scenario, and count as one difference.
func newFinding(subject string, groups [][]int, level float64) finding {
	f := finding{subject: subject}
	var differences []int
	for _, signs := range groups {
		differences = append(differences, sum(signs))
		for _, sign := range signs {
			f.pairs, f.worse, f.better = f.pairs+1, f.worse+max(sign, 0), f.better+max(-sign, 0)
		}
	}
	f.p = chanceOfSum(differences)
	f.significant = f.p <= level
	return f
}

func (f finding) String() string {
	if f.pairs == 0 {
		return fmt.Sprintf("?     %s: worse at first, and not tested further", f.subject)
	}
	label := "ok"
	if f.significant {
		label = "WORSE"
	}
	return fmt.Sprintf("%-5s %s: worse in %d and better in %d of %d pairs of runs, p = %.2g%s", label, f.subject, f.worse, f.better, f.pairs, f.p, f.example)
}

// verdict is the outcome of an experiment.
type verdict struct {
	screened [][]pair  // by scenario
	totals   []finding // one for each measure, over all scenarios
	suspects []finding // one for each scenario and measure that looked worse at first
}

func (v verdict) failed() bool {
	return slices.ContainsFunc(slices.Concat(v.totals, v.suspects), func(f finding) bool { return f.significant })
}

func (v verdict) String() string {
	var text strings.Builder
	for _, f := range slices.Concat(v.suspects, v.totals) {
		fmt.Fprintln(&text, f)
	}
	return text.String()
}

// suspect is a scenario that was worse in one measure during the screening.
type suspect struct {
	seed      uint64
	example   pair // in which it was worse
	measure   measure
	confirmed *atomic.Int64 // counts the confirmed suspects of the measure
}

// judge screens n scenarios from firstSeed on, and tests their totals, which show a small loss in many scenarios. It
// then tests each suspect, which shows a large loss in one scenario even if other scenarios have improved.
func (e experiment) judge(ctx context.Context, firstSeed uint64, n int) (v verdict, err error) {
	v.screened = make([][]pair, n)
	err = e.forEach(ctx, n, func(ctx context.Context, i int) (err error) {
		v.screened[i], err = e.runPairs(ctx, firstSeed+uint64(i), e.screeningPairs)
		return err
	})
	if err != nil {
		return v, err
	}
	var suspects []suspect
	for _, m := range e.measures {
		groups, confirmed := make([][]int, n), new(atomic.Int64)
		for i, pairs := range v.screened {
			groups[i] = m.signs(pairs)
			if sum(groups[i]) > 0 {
				suspects = append(suspects, suspect{firstSeed + uint64(i), pairs[slices.Index(groups[i], 1)], m, confirmed})
			}
		}
		v.totals = append(v.totals, newFinding(m.name+" in all scenarios", groups, falseAlarmRate/2/float64(len(e.measures))))
	}
	v.suspects = make([]finding, len(suspects))
	err = e.forEach(ctx, len(suspects), func(ctx context.Context, i int) (err error) {
		v.suspects[i], err = e.confirm(ctx, suspects[i], falseAlarmRate/2/float64(len(suspects)))
		return err
	})
	return v, err
}

// confirm tests a suspect on new runs, and wrongly confirms it with a probability of at most level. The runs of the
// screening do not count, because the suspect was chosen for their bad results.
func (e experiment) confirm(ctx context.Context, s suspect, level float64) (f finding, err error) {
	subject := fmt.Sprintf("%s in seed %d", s.measure.name, s.seed)
	if s.confirmed.Load() >= maxConfirmed {
		return finding{subject: subject}, nil
	}
	var groups [][]int
	for range e.confirmationRounds {
		pairs, err := e.runPairs(ctx, s.seed, e.confirmationPairs)
		if err != nil {
			return f, err
		}
		groups = slices.AppendSeq(groups, slices.Chunk(s.measure.signs(pairs), 1))
		f = newFinding(subject, groups, level/float64(e.confirmationRounds))
		if f.significant {
			s.confirmed.Add(1)
			f.example = "\n      " + s.example.current.Scenario + e.describePair(s.example)
			break
		}
		if float64(f.worse-f.better) < minExcess*float64(f.pairs) {
			break
		}
	}
	return f, nil
}

// forEach calls task for each index below n, e.parallel at a time. It stops at the first error, and returns it.
func (e experiment) forEach(ctx context.Context, n int, task func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var (
		workers sync.WaitGroup
		started atomic.Int64
	)
	for range e.parallel {
		workers.Go(func() {
			for i := int(started.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(started.Add(1)) - 1 {
				if err := task(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
