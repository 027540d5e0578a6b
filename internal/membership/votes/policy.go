package votes

import "slices"

// Policy is one member's configuration for choosing the voters. A member with neither Founders nor a Registry does not
// count when the voters agree on a policy.
type Policy struct {
	Founders []string // sorted
	Registry bool
	Voters   int // the maximum number of voters; 0 with Founders, or if the member does not report it
}

// Steps returns the membership changes that p calls for, in order of preference.
func (p Policy) Steps(members []Member) []Step {
	if len(p.Founders) > 0 {
		return ByAddress(members, p.Founders)
	}
	return ByNumber(members, TargetVoters(members, p.Voters))
}

// Agreed returns the policy that a leader has to follow, so that one member's mistake cannot overrule
// the others. own is the leader's policy, others are those of the other voters that respond, and
// voters is the number of all voters. The result is false if the voters must stay as they are.
//
// A list of founders applies if a majority of the voters has it, even if the leader does not. A registry applies if a
// majority of the voters uses one, and the leader must be among them, because it records each change there.
// Disagreement about the number of voters never blocks a change, because a rollout that alters the number has to move
// votes. If no number has a majority, the one nearest to the current number of voters applies.
func Agreed(own Policy, others []Policy, voters int) (Policy, bool) {
	opinions := slices.DeleteFunc(slices.Clone(others), func(p Policy) bool { return len(p.Founders) == 0 && !p.Registry })
	electorate := voters - (len(others) - len(opinions))
	opinions = append(opinions, own)
	for _, p := range opinions {
		same := 0
		for _, q := range opinions {
			if p.Registry == q.Registry && slices.Equal(p.Founders, q.Founders) {
				same++
			}
		}
		if 2*same <= electorate || p.Registry != own.Registry {
			continue
		}
		if p.Registry {
			p.Voters = agreedVoterCount(opinions, voters)
		}
		return p, true
	}
	return Policy{}, false
}

func agreedVoterCount(opinions []Policy, voters int) (best int) {
	distance := func(n int) int { return max(n-voters, voters-n) }
	support := map[int]int{}
	for _, p := range opinions {
		if p.Voters == 0 {
			continue
		}
		support[p.Voters]++
		if 2*support[p.Voters] > voters {
			return p.Voters
		}
		if best == 0 || distance(p.Voters) < distance(best) || (distance(p.Voters) == distance(best) && p.Voters > best) {
			best = p.Voters
		}
	}
	return best
}
