package membership

import (
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/cluster"
)

func TestAwaitSurvivors(t *testing.T) {
	leader := ProbeResponse{From: runningServer("b"), Cluster: "x", IsLeader: true, Members: votingMembers("a", "b", "d")}
	withLeader := func(responses fakePeers) fakePeers {
		responses["b:7400"] = leader
		return responses
	}
	registryOf := func(clusterID string) cluster.Cluster {
		memory, recorded := newRegistry()
		memory.Start("b")
		memory.SetRecord(cluster.Record{Cluster: clusterID})
		return recorded
	}
	for _, c := range []struct {
		name    string
		cluster cluster.Cluster
		peers   fakePeers
		want    string
	}{
		{"a majority, partly at other addresses", threeFounders, withLeader(responsesFrom("d")), ""},
		{"only the leader", threeFounders, withLeader(fakePeers{}), "no leader with a majority"},
		{"a majority without a leader", threeFounders, responsesFrom("b", "c"), "no leader with a majority"},
		{"the recorded cluster", registryOf("x"), withLeader(responsesFrom("d")), ""},
		{"another cluster than the recorded one", registryOf("y"), withLeader(responsesFrom("d")), "no leader"},
		{"no record", registryOf(""), withLeader(responsesFrom("d")), "names no cluster"},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := AwaitSurvivors(t.Context(), Config{Listen: "a:7400", Cluster: c.cluster, Calls: c.peers}, "a")
			if !containsOrBothEmpty(errorText(err), c.want) {
				t.Errorf("%s: got %v, want %q", c.name, err, c.want)
			}
		})
	}
}
