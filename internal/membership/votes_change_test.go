package membership

import (
	"errors"
	"testing"

	"github.com/raftlease/raftlease/lease"
)

func TestCheckMajority(t *testing.T) {
	for _, c := range []struct {
		name      string
		voters    []Member
		responses fakePeers
		missing   string // the voters that the error must name; "" if the change is allowed
	}{
		{"this server alone", votingMembers("a"), nil, ""},
		{"two of three run", votingMembers("a", "b", "c"), responsesFrom("b"), ""},
		{"one of two runs", votingMembers("a", "b"), nil, "b at b:7400"},
		{"the other has not started Raft", votingMembers("a", "b"), fakePeers{"b:7400": {From: Server{ID: "b"}}}, "b at b:7400"},
		{"this server gives up its vote", votingMembers("b", "c"), responsesFrom("b"), "c at c:7400"},
	} {
		err := checkMajority(c.voters, "a", c.responses)
		if !containsOrBothEmpty(errorText(err), c.missing) || (err != nil && !errors.Is(err, lease.ErrInvalid)) {
			t.Errorf("%s: got %v, want %q to be missing", c.name, err, c.missing)
		}
	}
}
