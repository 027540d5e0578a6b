package membership

import (
	"slices"
	"strings"

	"github.com/raftlease/raftlease/cluster"
)

// Member is a server in the latest Raft configuration.
type Member struct {
	Server
	Voter bool
}

// votersOf returns the members that have a vote.
func votersOf(members []Member) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(s Member) bool { return !s.Voter })
}

// hasMember reports whether members include the server with this ID.
func hasMember(members []Member, serverID string) bool {
	return slices.ContainsFunc(members, func(s Member) bool { return s.ID == serverID })
}

// toRecordVoter converts s to a voter of the cluster record.
func toRecordVoter(s Member) cluster.Voter { return cluster.Voter{Server: s.ID, Place: s.Place} }

// responded reports whether the server with this ID is self or sent one of responses.
func responded(serverID, self string, responses map[string]ProbeResponse) bool {
	for _, resp := range responses {
		if resp.From.ID == serverID {
			return true
		}
	}
	return serverID == self
}

// unresponsiveMembers returns the members, other than self, that have no response in responses.
func unresponsiveMembers(members []Member, self string, responses map[string]ProbeResponse) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(s Member) bool { return responded(s.ID, self, responses) })
}

// describeMembers lists node IDs and addresses for a message.
func describeMembers(members []Member) string {
	var names []string
	for _, s := range members {
		names = append(names, s.Node+" at "+s.Address)
	}
	return strings.Join(names, ", ")
}
