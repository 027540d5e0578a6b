package membership

import (
	"testing"

	"github.com/raftlease/raftlease/cluster"
)

// G1: two servers whose places are both unknown must not be assumed to share a volume. If a voter wrongly counted as
// lost, a second cluster could replace the first.
func TestIsGone_FalseWithoutPlace(t *testing.T) {
	_, recorded := newRegistry()
	m := newTestMembership(t, recorded, nil)
	isGone := m.local.goneChecker(t.Context(), fakePeers{"b:7400": {From: Server{ID: "another"}}})
	if isGone(cluster.Voter{Server: "voter"}) {
		t.Error("a voter without a known place counts as lost")
	}
}

func TestIsGone_ByOccupantOfVolume(t *testing.T) {
	_, recorded := newRegistry()
	m := newTestMembership(t, recorded, nil)
	ownPlace, _ := m.local.fetchPlace(t.Context())
	isGone := m.local.goneChecker(t.Context(), responsesFrom("b"))
	for voter, want := range map[cluster.Voter]bool{
		{Server: "b", Place: "vol-b"}:           false,
		{Server: "old", Place: "vol-b"}:         true,
		{Server: m.ServerID(), Place: ownPlace}: false,
		{Server: "old", Place: ownPlace}:        true,
		{Server: "old", Place: "unlisted"}:      false, // the registry returns an error
	} {
		if got := isGone(voter); got != want {
			t.Errorf("%+v: got %t, want %t", voter, got, want)
		}
	}
}
