package compare

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/test/cluster/oracle"
)

// outcome is what came of a situation on one store.
type outcome struct {
	overlap time.Duration // in which both workers found their grants good
	idle    time.Duration // the longest time in which neither did, since it happened
	mute    time.Duration // the longest time in which the store granted nothing, likewise

	// Acts that came to the resource after one under a younger grant.
	refused, admitted int

	holds  []oracle.Hold
	faults []error // of the holds, by the oracle
}

// grant is how the resource tells grants apart that may have the same token.
type grant struct {
	by    string
	token uint64
}

// outcome judges what was heard.
func (s *stage) outcome() outcome {
	s.mu.Lock()
	defer s.mu.Unlock()
	var o outcome
	age := map[grant]int{} // index in holds
	for _, x := range s.acts {
		g, at := grant{x.by, x.token}, x.looked.Sub(s.began)
		i, known := age[g]
		if !known {
			i, age[g] = len(o.holds), len(o.holds)
			o.holds = append(o.holds, oracle.Hold{Name: job, Owner: x.by, Token: x.token, From: at})
		}
		o.holds[i].To = at
		switch late := i < len(o.holds)-1; {
		case late && x.admitted:
			o.admitted++
		case late:
			o.refused++
		}
	}
	o.faults = oracle.CheckHolds(o.holds)
	o.overlap, o.idle = overlap(o.holds), idle(o.holds, s.marked.Sub(s.began))
	slices.SortFunc(s.granted, time.Time.Compare)
	for i, at := range s.granted[1:] {
		if at.After(s.marked) {
			o.mute = max(o.mute, at.Sub(s.granted[i]))
		}
	}
	return o
}

// overlap returns for how long two holds of different owners were believed.
func overlap(holds []oracle.Hold) (sum time.Duration) {
	for i, h := range holds {
		for _, k := range holds[:i] {
			if h.Owner != k.Owner {
				sum += max(0, min(h.To, k.To)-max(h.From, k.From))
			}
		}
	}
	return sum
}

// idle returns the longest time without a hold that ended after from.
func idle(holds []oracle.Hold, from time.Duration) (longest time.Duration) {
	holds = slices.SortedFunc(slices.Values(holds), func(a, b oracle.Hold) int { return int(a.From - b.From) })
	until := holds[0].From
	for _, h := range holds {
		if h.From > from {
			longest = max(longest, h.From-until)
		}
		until = max(until, h.To)
	}
	return longest
}

// late says what the token did.
func (o outcome) late() late {
	switch {
	case o.admitted > 0:
		return passed
	case o.refused > 0:
		return refused
	}
	return none
}

// row returns the cells of o in the table.
func (o outcome) row() []string {
	both, saved := "no", string(o.late())
	if o.overlap > 0 {
		both = "**yes**, " + seconds(o.overlap)
	}
	switch o.late() {
	case passed:
		saved += fmt.Sprintf(" (%d)", o.admitted)
	case refused:
		saved += fmt.Sprintf(" (%d)", o.refused)
	}
	return []string{both, saved, seconds(o.idle), seconds(o.mute)}
}

// seconds prints what can be measured with probes that come every 25 ms.
func seconds(d time.Duration) string {
	if d < 100*time.Millisecond {
		return "–"
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
