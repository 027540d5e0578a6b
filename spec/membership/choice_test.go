package membership

import (
	"fmt"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/internal/membership/votes"
)

// health is the state of a member, as its leader sees it.
type health int8

const (
	healthy health = iota // responds and has caught up
	leaving               // like healthy, but its process is stopping permanently
	silent                // has not responded for long enough to be replaced
	lost                  // permanently gone
)

func (s health) String() string { return [...]string{"healthy", "leaving", "silent", "lost"}[s] }

// memberView is a member as its leader sees it.
type memberView struct {
	voter  bool
	health health
}

func (s memberView) String() string {
	if s.voter {
		return "voter " + s.health.String()
	}
	return "standby " + s.health.String()
}

// chooser returns the index of the member whose vote the leader changes next, or -1 for none. voters is the maximum
// number of voters.
type chooser func(members []memberView, voters int) int

var defaultChooser chooser = chooseWithVotes

// chooseWithVotes is the chooser of package votes: it takes the first change that leaves a running majority. It ignores
// a lost standby, whose removal changes no vote.
func chooseWithVotes(members []memberView, voters int) int {
	var all []votes.Member
	for i, m := range members {
		if m != (memberView{false, lost}) {
			all = append(all, votes.Member{
				ID: string(rune('0' + i)), Voter: m.voter,
				CaughtUp: m.health <= leaving, Leaving: m.health == leaving, Silent: m.health == silent, Lost: m.health == lost,
			})
		}
	}
	for _, s := range votes.ByNumber(all, votes.TargetVoters(all, voters)) {
		if i := int(s.ID[0] - '0'); spareVoters(toggleVote(members, i)) >= 0 {
			return i
		}
	}
	return -1
}

// targetVoters returns how many members should vote.
func targetVoters(members []memberView, voters int) int {
	var all []votes.Member
	for _, m := range members {
		all = append(all, votes.Member{Voter: m.voter, Leaving: m.health == leaving, Silent: m.health == silent, Lost: m.health == lost})
	}
	return votes.TargetVoters(all, voters)
}

// toggleVote returns the members after member i has gained or lost its vote.
func toggleVote(members []memberView, i int) []memberView {
	after := slices.Clone(members)
	after[i].voter = !after[i].voter
	return after
}

// spareVoters returns how many more voters may fail. It is negative if no majority is running.
func spareVoters(members []memberView) int {
	all, running := 0, 0
	for _, m := range members {
		if m.voter {
			all++
			if m.health <= leaving {
				running++
			}
		}
	}
	return running - (all/2 + 1)
}

// forEachMemberCombination calls f with every combination of members plus n further members, ignoring order. The eight
// kinds of member (voter or standby, in each health state) are numbered, and only kinds of at least from are added.
func forEachMemberCombination(n int, from int, members []memberView, f func([]memberView)) {
	if n == 0 {
		f(members)
		return
	}
	for k := from; k < 8; k++ {
		forEachMemberCombination(n-1, k, append(members[:len(members):len(members)], memberView{k < 4, health(k % 4)}), f)
	}
}

// checkChanges lets a leader that starts with these members change votes until it is done. It returns the first
// violation of the rules, or "".
func (c chooser) checkChanges(members []memberView, voters int) string {
	for range 3 * len(members) {
		i := c(members, voters)
		if i < 0 {
			return checkFinalVoters(members, voters)
		}
		after, ready := toggleVote(members, i), slices.Contains(members, memberView{false, healthy})
		switch m := members[i]; {
		case spareVoters(after) < 0:
			return fmt.Sprintf("no majority is running after the change of %v in %v", m, members)
		case spareVoters(after) < spareVoters(members) && m.health != healthy && ready && countVoters(members) <= targetVoters(members, voters):
			return fmt.Sprintf("%v in %v loses its vote before another one has it", m, members)
		case m == memberView{true, silent} && !ready && countVoters(members) <= targetVoters(members, voters):
			return fmt.Sprintf("%v in %v loses its vote without a successor", m, members)
		}
		members = after
	}
	return "the changes do not end"
}

func countVoters(members []memberView) (n int) {
	for _, m := range members {
		if m.voter {
			n++
		}
	}
	return n
}

// checkFinalVoters checks the voters after the leader has made its last change. It returns the violation, or "".
func checkFinalVoters(members []memberView, voters int) string {
	ready := 0
	for _, m := range members {
		if m == (memberView{false, healthy}) {
			ready++
		}
	}
	hasUnhealthyVoter := slices.ContainsFunc(members, func(m memberView) bool { return m.voter && m.health != healthy })
	switch {
	case countVoters(members) > voters:
		return fmt.Sprintf("too many vote: %v", members)
	case hasUnhealthyVoter && ready > 0:
		return fmt.Sprintf("a voter is not replaced: %v", members)
	case countVoters(members)+2 <= voters && ready >= 2:
		return fmt.Sprintf("too few vote: %v", members)
	}
	return ""
}

// checkAllCombinations runs checkChanges on every mix of up to n members, and returns the first violation.
func (c chooser) checkAllCombinations(n int) (violation string, count int) {
	for _, voters := range []int{1, 3, 5, 7} {
		for n := range n {
			forEachMemberCombination(n+1, 0, nil, func(members []memberView) {
				if violation == "" && spareVoters(members) >= 0 {
					count++
					violation = c.checkChanges(members, voters)
				}
			})
		}
	}
	return violation, count
}

func TestChoice_EveryMix(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	violation, count := defaultChooser.checkAllCombinations(8)
	if violation != "" {
		t.Fatal(violation)
	}
	t.Logf("%d mixes", count)
}

func TestChoice_NeedsEveryRule(t *testing.T) {
	// changeFirst returns a chooser that always prefers to change the vote of a member in the state s.
	changeFirst := func(s memberView) chooser {
		return func(members []memberView, voters int) int {
			if i := slices.Index(members, s); i >= 0 && countVoters(members) > 1 && spareVoters(toggleVote(members, i)) >= 0 {
				return i
			}
			return chooseWithVotes(members, voters)
		}
	}
	for name, c := range map[string]chooser{
		"silence alone removes a vote":        changeFirst(memberView{true, silent}),
		"a leaving voter is demoted first":    changeFirst(memberView{true, leaving}),
		"every healthy member gets a vote":    changeFirst(memberView{false, healthy}),
		"a change without a running majority": func(members []memberView, _ int) int { return slices.Index(members, memberView{true, healthy}) },
	} {
		t.Run(name, func(t *testing.T) {
			violation, _ := c.checkAllCombinations(6)
			if violation == "" {
				t.Error("no violation was found")
			}
			t.Log(violation)
		})
	}
}
