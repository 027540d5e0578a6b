package membership

import (
	"fmt"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/internal/votes"
)

// standing is how a leader sees a member.
type standing int8

const (
	here    standing = iota // answers and has caught up
	leaving                 // the same, and its process is being stopped for good
	silent                  // for long enough to be replaced
	lost                    // gone for ever
)

func (s standing) String() string { return [...]string{"here", "leaving", "silent", "lost"}[s] }

// seen is a member as its leader sees it.
type seen struct {
	voter bool
	is    standing
}

func (s seen) String() string {
	if s.voter {
		return "voter " + s.is.String()
	}
	return "other " + s.is.String()
}

// chooser says whose vote the leader changes next, -1 for nobody's. At most so many
// members shall have one.
type chooser func(members []seen, voters int) int

var choose chooser = choice

// choice is that of package votes: the first change after which a majority is there. A member
// that is lost and has no vote goes without one.
func choice(members []seen, voters int) int {
	var all []votes.Member
	for i, m := range members {
		if m != (seen{false, lost}) {
			all = append(all, votes.Member{
				ID: string(rune('0' + i)), Voter: m.voter,
				CaughtUp: m.is <= leaving, Leaving: m.is == leaving, Silent: m.is == silent, Lost: m.is == lost,
			})
		}
	}
	for _, s := range votes.ByNumber(all, votes.TargetVoters(all, voters)) {
		if i := int(s.ID[0] - '0'); spare(changed(members, i)) >= 0 {
			return i
		}
	}
	return -1
}

// wanted returns how many shall vote.
func wanted(members []seen, voters int) int {
	var all []votes.Member
	for _, m := range members {
		all = append(all, votes.Member{Voter: m.voter, Leaving: m.is == leaving, Silent: m.is == silent, Lost: m.is == lost})
	}
	return votes.TargetVoters(all, voters)
}

// changed returns the members after the vote of one was changed.
func changed(members []seen, i int) []seen {
	after := slices.Clone(members)
	after[i].voter = !after[i].voter
	return after
}

// spare returns how many more voters may be lost; negative if there is no majority.
func spare(members []seen) int {
	all, there := 0, 0
	for _, m := range members {
		if m.voter {
			all++
			if m.is <= leaving {
				there++
			}
		}
	}
	return there - (all/2 + 1)
}

// mixes calls f with every mix of so many members, in order.
func mixes(n int, from int, members []seen, f func([]seen)) {
	if n == 0 {
		f(members)
		return
	}
	for k := from; k < 8; k++ {
		mixes(n-1, k, append(members[:len(members):len(members)], seen{k < 4, standing(k % 4)}), f)
	}
}

// wrong says what is wrong with the changes of a leader that finds these members.
func (c chooser) wrong(members []seen, voters int) string {
	for range 3 * len(members) {
		i := c(members, voters)
		if i < 0 {
			return wrongAtRest(members, voters)
		}
		after, ready := changed(members, i), slices.Contains(members, seen{false, here})
		switch m := members[i]; {
		case spare(after) < 0:
			return fmt.Sprintf("no majority is there after the change of %v in %v", m, members)
		case spare(after) < spare(members) && m.is != here && ready && count(members) <= wanted(members, voters):
			return fmt.Sprintf("%v in %v loses its vote before another one has it", m, members)
		case m == seen{true, silent} && !ready && count(members) <= wanted(members, voters):
			return fmt.Sprintf("%v in %v loses its vote to nobody", m, members)
		}
		members = after
	}
	return "the changes do not end"
}

func count(members []seen) (n int) {
	for _, m := range members {
		if m.voter {
			n++
		}
	}
	return n
}

// wrongAtRest says what is wrong with voters that the leader leaves as they are.
func wrongAtRest(members []seen, voters int) string {
	ready := 0
	for _, m := range members {
		if m == (seen{false, here}) {
			ready++
		}
	}
	others := slices.ContainsFunc(members, func(m seen) bool { return m.voter && m.is != here })
	switch {
	case count(members) > voters:
		return fmt.Sprintf("too many vote: %v", members)
	case others && ready > 0:
		return fmt.Sprintf("a voter is not replaced: %v", members)
	case count(members)+2 <= voters && ready >= 2:
		return fmt.Sprintf("too few vote: %v", members)
	}
	return ""
}

// every lets a leader find every mix of up to n members, until something is wrong.
func (c chooser) every(n int) (wrong string, count int) {
	for _, voters := range []int{1, 3, 5, 7} {
		for n := range n {
			mixes(n+1, 0, nil, func(members []seen) {
				if wrong == "" && spare(members) >= 0 {
					count++
					wrong = c.wrong(members, voters)
				}
			})
		}
	}
	return wrong, count
}

func TestChoice_EveryMix(t *testing.T) {
	wrong, count := choose.every(8)
	if wrong != "" {
		t.Fatal(wrong)
	}
	t.Logf("%d mixes", count)
}

func TestChoice_NeedsEveryRule(t *testing.T) {
	// first changes the vote of such a member before anything else.
	first := func(s seen) chooser {
		return func(members []seen, voters int) int {
			if i := slices.Index(members, s); i >= 0 && count(members) > 1 && spare(changed(members, i)) >= 0 {
				return i
			}
			return choice(members, voters)
		}
	}
	for name, c := range map[string]chooser{
		"silence alone takes a vote":                first(seen{true, silent}),
		"who leaves loses its vote first":           first(seen{true, leaving}),
		"everybody who is here gets a vote":         first(seen{false, here}),
		"a change without a majority that is there": func(members []seen, _ int) int { return slices.Index(members, seen{true, here}) },
	} {
		t.Run(name, func(t *testing.T) {
			wrong, _ := c.every(6)
			if wrong == "" {
				t.Error("nothing is wrong")
			}
			t.Log(wrong)
		})
	}
}
