package membership

import (
	"flag"
	"fmt"
	"math/bits"
	"strings"
	"testing"
)

// model is a small system of servers and the events that may happen in it.
type model[S comparable] interface {
	start() S
	// next calls add with every event that is possible in s and the state after it.
	next(s S, add func(to S, event string, args ...any))
	// normalize drops irrelevant details and renumbers the servers, so that equivalent states become equal. Server i
	// gets the number now[i].
	normalize(s S) (tidied S, now numbering)
}

// serverNumber identifies a server, serverSet is a bit set of servers, and numbering maps each server's old number to
// its new one.
type (
	serverNumber int
	serverSet    uint8
	numbering    [8]serverNumber
)

// searchResult is the outcome of a search.
type searchResult struct {
	violation  string   // "" if none was found
	events     []string // the shortest sequence of events that leads to the violation
	states     int
	depth      int  // the number of events needed to reach the most distant state
	exhaustive bool // every state was visited
}

// search visits the reachable states breadth-first, until check reports a violation or there are more than limit
// states.
func search[S comparable](sys model[S], limit int, check func(S) string) searchResult {
	begin, _ := sys.normalize(sys.start())
	seen := map[S]struct{}{begin: {}}
	states, parents := []S{begin}, []int32{0}
	depth, end := 0, 1 // the states before end are reachable in at most depth events
	for i := 0; i < len(states); i++ {
		if i == end {
			if len(states) > limit {
				return searchResult{states: i, depth: depth}
			}
			depth, end = depth+1, len(states)
		}
		if w := check(states[i]); w != "" {
			events, _ := describePath(sys, states, parents, i)
			return searchResult{violation: w, events: events, states: len(states), depth: depth}
		}
		sys.next(states[i], func(to S, _ string, _ ...any) {
			to, _ = sys.normalize(to)
			if _, ok := seen[to]; !ok {
				seen[to] = struct{}{}
				states, parents = append(states, to), append(parents, int32(i))
			}
		})
	}
	return searchResult{states: len(states), depth: depth, exhaustive: true}
}

// describePath returns descriptions of the events that lead to state i. first maps each server's number in that state
// to its number in the initial state.
func describePath[S comparable](sys model[S], states []S, parents []int32, i int) (events []string, first numbering) {
	if i == 0 {
		_, now := sys.normalize(sys.start())
		return nil, identityNumbering.renumbered(now)
	}
	events, before := describePath(sys, states, parents, int(parents[i]))
	found := false
	sys.next(states[parents[i]], func(to S, event string, args ...any) {
		to, now := sys.normalize(to)
		if found || to != states[i] {
			return
		}
		found = true
		for i, a := range args {
			switch a := a.(type) {
			case serverNumber:
				args[i] = before[a]
			case serverSet:
				args[i] = a.renumbered(before)
			}
		}
		events, first = append(events, fmt.Sprintf(event, args...)), before.renumbered(now)
	})
	return events, first
}

func (f searchResult) String() string {
	switch {
	case f.exhaustive:
		return fmt.Sprintf("no violation in all %d states", f.states)
	case f.violation == "":
		return fmt.Sprintf("no violation in the first %d events (%d states)", f.depth, f.states)
	}
	var s strings.Builder
	for i, e := range f.events {
		fmt.Fprintf(&s, "%3d. %s\n", i+1, e)
	}
	return fmt.Sprintf("%s, after %d events (%d states):\n%s", f.violation, len(f.events), f.states, &s)
}

func (s serverSet) has(p serverNumber) bool { return s>>p&1 != 0 }

func (s serverSet) count() int { return bits.OnesCount8(uint8(s)) }

// hasMajorityIn reports whether part contains a majority of the servers in s.
func (s serverSet) hasMajorityIn(part serverSet) bool { return 2*(s&part).count() > s.count() }

func (s serverSet) renumbered(now numbering) (to serverSet) {
	for p := range serverNumber(8) {
		if s.has(p) {
			to |= 1 << now[p]
		}
	}
	return to
}

func (s serverSet) String() string {
	var names []string
	for p := range serverNumber(8) {
		if s.has(p) {
			names = append(names, fmt.Sprint(p))
		}
	}
	return "{" + strings.Join(names, " ") + "}"
}

// identityNumbering is the numbering in which every server keeps its number.
var identityNumbering = numbering{0, 1, 2, 3, 4, 5, 6, 7}

// renumbered returns n indexed by the new numbers instead of the old ones.
func (n numbering) renumbered(now numbering) (to numbering) {
	for old, p := range now {
		to[p] = n[old]
	}
	return to
}

var searchWideBounds = flag.Bool("spec.wide", false, "also search within wider bounds")

// maxStates is how many states a search may visit, so that it ends on any machine.
const maxStates = 2e6

// expect fails t unless the search found this violation after exactly this number of events.
func (f searchResult) expect(t *testing.T, violation string, events int) {
	t.Helper()
	if f.violation != violation || len(f.events) != events {
		t.Errorf("want %q after %d events, got: %s", violation, events, f)
		return
	}
	t.Log(f)
}
