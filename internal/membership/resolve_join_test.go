package membership

import (
	"errors"
	"testing"

	"github.com/raftlease/raftlease/cluster"
)

func TestResolveCluster_JoinAddress(t *testing.T) {
	peers := fakePeers{}
	m := newTestMembership(t, cluster.Cluster{}, peers)
	m.cfg.Join = "b:7400"
	assertWaits(t, m, "no other node answers")
	peers["b:7400"] = ProbeResponse{Cluster: "x", Joining: true}
	assertWaits(t, m, "is not a cluster member yet")
	peers["b:7400"] = ProbeResponse{Cluster: "x", From: Server{ID: "b", Place: "vol-b"}}
	if _, err := m.ResolveCluster(t.Context()); !errors.Is(err, ErrFounders) {
		t.Errorf("a cluster with a registry: got %v, want %v", err, ErrFounders)
	}
	peers["b:7400"] = ProbeResponse{Cluster: "x", From: Server{ID: "b"}}
	assertResolves(t, m)
	if id := m.Identity(); id.Cluster != "x" || id.Member {
		t.Errorf("got %+v, want a server that is joining cluster x", id)
	}
}
