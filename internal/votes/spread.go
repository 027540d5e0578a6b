package votes

import "slices"

// machineWeight is the weight of sharing a machine. It exceeds that of sharing a zone with all voters.
const machineWeight = 1 << 10

// crowding weighs the failure domains that s shares with the other voters that stay.
func crowding(s Member, members []Member) (weight int) {
	for _, v := range members {
		if v.Voter && !v.Leaving && v.ID != s.ID {
			weight += sharedDomains(s, v)
		}
	}
	return weight
}

// sharedDomains returns the weight of the failure domains that a and b have in common.
func sharedDomains(a, b Member) (weight int) {
	if a.Machine != "" && a.Machine == b.Machine {
		weight += machineWeight
	}
	if a.Zone != "" && a.Zone == b.Zone {
		weight++
	}
	return weight
}

// improvesSpread reports whether the voters would share fewer failure domains with s in place of one of them.
// ByNumber then promotes s and demotes the most crowded voter. The total crowding falls with each such
// exchange, so they come to an end. None starts while a voter is missing or leaving.
func improvesSpread(s Member, members []Member) bool {
	if s.Machine == "" || slices.ContainsFunc(members, func(v Member) bool { return v.Voter && (!v.CaughtUp || v.Leaving) }) {
		return false
	}
	return slices.ContainsFunc(members, func(v Member) bool {
		return v.Voter && crowding(s, members)-sharedDomains(s, v) < crowding(v, members)
	})
}
