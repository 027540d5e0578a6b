package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
)

// G1: without the record, only a leader that has a majority without this server lets an ephemeral directory start.
func TestResolveCluster_EphemeralDirectoryNeedsALiveLeader(t *testing.T) {
	const waitsForRecord = "waits for the cluster record or a leader"
	leader := ProbeResponse{From: runningServer("b"), Cluster: "x", IsLeader: true, Term: 1}
	follower := ProbeResponse{From: runningServer("c"), Cluster: "x"}
	returning := follower
	returning.From.Incarnation = 0
	deposed := leader
	deposed.IsLeader = false

	start := func(t *testing.T) (*Membership, func(b, c ProbeResponse)) {
		place, peers := clustertest.NewMemory(1).Start("a"), fakePeers{}
		place.SetLink(clustertest.Link{Cut: true})
		m := newRestartedVoter(t, cluster.Recorded(place), peers)
		m.cfg.Ephemeral = true
		return m, func(b, c ProbeResponse) {
			b.Members = append(votingMembers("b", "c"), Member{Server{ID: m.ServerID()}, true})
			peers["b:7400"], peers["c:7400"] = b, c
		}
	}
	t.Run("with a majority", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m, respond := start(t)
			respond(leader, returning)
			assertWaits(t, m, waitsForRecord)
			respond(leader, follower)
			assertResolves(t, m)
		})
	})
	t.Run("for long enough", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m, respond := start(t)
			for _, b := range []ProbeResponse{leader, deposed, leader} {
				respond(b, returning)
				assertWaits(t, m, waitsForRecord)
				time.Sleep(silenceLimit)
			}
			assertResolves(t, m)
		})
	})
}
