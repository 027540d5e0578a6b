package votes

import (
	"fmt"
	"slices"
	"testing"
)

// An address changes its disk only when all others have a vote, and who is at none of them
// loses its vote only when somebody votes at each.
func TestByAddress(t *testing.T) {
	at := func(seat string, voter, here, lost bool) Member {
		return Member{ID: seat + fmt.Sprint(here), FounderAddress: seat, Voter: voter, CaughtUp: here, Lost: lost}
	}
	guest := Member{ID: "guest", Voter: true, CaughtUp: true}
	for _, c := range []struct {
		what    string
		members []Member
		want    []Step
	}{
		{"all is well", []Member{at("a", true, true, false), at("b", true, true, false), at("c", true, false, false)}, nil},
		{"an empty disk at an address", []Member{at("a", true, true, false), at("b", true, true, false), at("c", true, false, true), at("c", false, true, false)},
			[]Step{{"cfalse", Removed}}},
		{"it gets the vote", []Member{at("a", true, true, false), at("b", true, true, false), at("c", false, true, false)}, []Step{{"ctrue", Voter}}},
		{"an empty disk while another address has no vote", []Member{at("a", true, true, false), at("b", true, false, true), at("b", false, true, false)}, nil},
		{"one of two new addresses", []Member{at("a", true, true, false), at("b", false, true, false)}, nil},
		{"both", []Member{at("a", true, true, false), at("b", false, true, false), at("c", false, true, false)}, []Step{{"btrue", Voter}, {"ctrue", Voter}}},
		{"a guest, and an address without a vote", []Member{at("a", true, true, false), at("b", true, true, false), guest}, nil},
		{"a guest, and somebody is away", []Member{at("a", true, true, false), at("b", true, true, false), at("c", true, false, false), guest}, nil},
		{"a guest, and all are there", []Member{at("a", true, true, false), at("b", true, true, false), at("c", true, true, false), guest}, []Step{{"guest", Standby}}},
		{"two guests, of whom one leads", []Member{guest, {ID: "second", Voter: true, CaughtUp: true}, at("a", true, true, false), at("b", true, true, false), at("c", true, true, false)},
			[]Step{{"second", Standby}, {"guest", Standby}}},
	} {
		if got := ByAddress(c.members, []string{"a", "b", "c"}); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}
