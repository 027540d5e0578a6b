package votes

import "slices"

// sharedMachinePenalty is the crowding penalty for two voters on one machine. It exceeds the penalty for sharing a zone
// with all other voters.
const sharedMachinePenalty = 1 << 10

// crowdingPenalty returns a penalty for the machines and zones that s shares with the other voters. Leaving voters do
// not count.
func crowdingPenalty(s Member, members []Member) (weight int) {
	for _, v := range members {
		if v.Voter && !v.Leaving && v.ID != s.ID {
			weight += sharedDomainPenalty(s, v)
		}
	}
	return weight
}

// sharedDomainPenalty returns the weight of the failure domains that a and b have in common.
func sharedDomainPenalty(a, b Member) (weight int) {
	if a.Machine != "" && a.Machine == b.Machine {
		weight += sharedMachinePenalty
	}
	if a.Zone != "" && a.Zone == b.Zone {
		weight++
	}
	return weight
}

// improvesSpread reports whether the voters would share fewer failure domains if s replaced one of them. If so,
// ByNumber promotes s and demotes the most crowded voter. Each exchange lowers the total crowding, so the exchanges
// cannot go on forever. No exchange starts while a voter is missing or leaving.
func improvesSpread(s Member, members []Member) bool {
	if s.Machine == "" || slices.ContainsFunc(members, func(v Member) bool { return v.Voter && (!v.CaughtUp || v.Leaving) }) {
		return false
	}
	return slices.ContainsFunc(members, func(v Member) bool {
		return v.Voter && crowdingPenalty(s, members)-sharedDomainPenalty(s, v) < crowdingPenalty(v, members)
	})
}
