package membership

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

func emptyFounder(serverID string) ProbeResponse {
	return ProbeResponse{From: Server{ID: serverID}, FounderAddresses: threeFounders.Founders(), ProcessID: 1}
}

// G1: during a round of probes, a founder that was empty may join a cluster, and another founder may lose its disk. So
// a cluster forms only after the same servers have reported empty directories in two rounds.
func TestResolveCluster_ProbesFoundersTwice(t *testing.T) {
	peers := fakePeers{"b:7400": emptyFounder("b1"), "c:7400": emptyFounder("c1")}
	m := newTestMembership(t, threeFounders, peers)
	assertWaits(t, m, "")
	peers["b:7400"] = emptyFounder("b2")
	assertWaits(t, m, "")
	assertResolves(t, m)
	if got := m.Identity().Founders; !slices.Contains(got, "b2") || len(got) != 3 {
		t.Errorf("founders %v, want the servers that responded twice", got)
	}
}

func TestDecideFounding(t *testing.T) {
	b, c := emptyFounder("b"), emptyFounder("c")
	inX := ProbeResponse{Cluster: "x", FounderAddresses: []string{"b:7400", "y:7400", "z:7400"}}
	for _, tc := range []struct {
		name       string
		ownAddress string
		responses  fakePeers
		want       string
	}{
		{"all are empty", "a:7400", fakePeers{"b:7400": b, "c:7400": c}, "form a,b,c"},
		{"only the first address forms", "b:7400", fakePeers{"a:7400": b, "c:7400": c}, "wait for a:7400 to bootstrap it"},
		{"a founder is silent", "a:7400", fakePeers{"b:7400": b}, "wait for c:7400"},
		{"two addresses reach one node", "a:7400", fakePeers{"b:7400": b, "c:7400": b}, "wait for a different node"},
		{"the lists differ", "a:7400", fakePeers{"b:7400": {FounderAddresses: []string{"b:7400"}}}, "founders differ"},
		{"a founder is still joining", "a:7400",
			fakePeers{"b:7400": {Cluster: "x", Joining: true}, "c:7400": c}, "wait for the node at b:7400 to finish joining"},
		{"the cluster was formed with this server", "a:7400",
			fakePeers{"b:7400": {Cluster: "x", FounderIDs: []string{"a", "b", "c"}}}, "join x, member: true"},
		{"the cluster has a member at this address", "a:7400",
			fakePeers{"b:7400": {Cluster: "x", Members: []Member{{Server: Server{ID: "old", Address: "a:7400"}}}}},
			"join x, member: false"},
		{"a majority is in one cluster", "a:7400", fakePeers{"b:7400": inX, "c:7400": inX}, "join x"},
		{"one address leads to another service", "a:7400", fakePeers{"b:7400": inX, "c:7400": c}, "wait for more founders"},
		{"the founders are in two clusters", "a:7400",
			fakePeers{"b:7400": inX, "c:7400": {Cluster: "y", FounderAddresses: []string{"c:7400"}}}, "wait for more founders"},
		{"the list has grown", "a:7400",
			fakePeers{"b:7400": {Cluster: "x", FounderAddresses: []string{"b:7400"}}, "c:7400": c}, "join x"},
		{"the list has grown, and a founder is silent", "a:7400",
			fakePeers{"b:7400": {Cluster: "x", FounderAddresses: []string{"b:7400"}}}, "wait for more founders"},
	} {
		d, err := decideFounding(raftstore.Identity{ServerID: "a"}, tc.ownAddress, threeFounders.Founders(), tc.responses)
		got := fmt.Sprintf("join %s, member: %t", d.identity.Cluster, d.identity.Member)
		switch {
		case err != nil:
			got = err.Error()
		case len(d.waitingFor) > 0:
			got = "wait for " + strings.Join(d.waitingFor, ", ")
		case d.formsNewCluster:
			got = "form " + strings.Join(d.identity.Founders, ",")
		}
		if !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestDropReplacedClusters_KeepsClusterWithLeader(t *testing.T) {
	responses := fakePeers{
		"new":        {Cluster: "y", Predecessors: []string{"x"}},
		"leaderless": {Cluster: "x"},
		"follower":   {Cluster: "x", KnowsLeader: true},
	}
	dropReplacedClusters(responses)
	if got, want := slices.Sorted(maps.Keys(responses)), []string{"follower", "new"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
