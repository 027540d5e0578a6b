package membership

import (
	"testing"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
)

// G1: two servers whose places nobody could ask for are not at one place, with another disk
// in it. A voter that was taken for lost could be replaced by a second cluster.
func TestIsGone_FalseWithoutPlace(t *testing.T) {
	m := &Membership{cfg: Config{Cluster: cluster.Recorded(clustertest.NewMemory(1).Start("a"))}}
	responses := map[string]Greeting{"b:7400": {From: Server{Disk: "another"}}}
	if m.isGone(t.Context(), cluster.Voter{Server: "voter"}, responses) {
		t.Error("a voter without a known place counts as lost")
	}
}
