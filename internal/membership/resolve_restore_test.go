package membership

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

func TestReasonNotToRestore(t *testing.T) {
	id := NewSuccessorIdentity(Ancestry{Clusters: []string{"x"}}, 1, 0)
	for _, c := range []struct {
		name string
		resp ProbeResponse
		want string
	}{
		{"an empty node", ProbeResponse{}, ""},
		{"the previous cluster has no leader", ProbeResponse{Cluster: "x"}, ""},
		{"it has a leader", ProbeResponse{Cluster: "x", KnowsLeader: true}, "still in cluster x"},
		{"an unrelated cluster", ProbeResponse{Cluster: "y"}, "still in cluster y"},
	} {
		if got := reasonNotToRestore(id, fakePeers{"b:7400": c.resp}); !containsOrBothEmpty(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// The previous cluster may still elect a leader. Only one job logs that wait.
func TestResolveCluster_RestoredStateWaitsForAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMembership(t, threeFounders, fakePeers{"b:7400": {From: runningServer("b"), Cluster: "x"}})
		m.ids.id = NewSuccessorIdentity(Ancestry{Clusters: []string{"x"}}, 1, 0)
		time.Sleep(restoreElectionWait - 1)
		assertWaits(t, m, "checking whether")
		if !wait.FirstToLog(m.WaitError()) || wait.FirstToLog(m.WaitError()) {
			t.Error("want the first job to log the wait, and no other")
		}
	})
}

func TestResolveCluster_RestoredStateKeepsItsOrigin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMembership(t, threeFounders, nil)
		m.ids.id = NewSuccessorIdentity(AncestryOf(raftstore.Identity{Cluster: "x", Origin: "first"}), 7, 0)
		assertWaits(t, m, "checking whether")
		time.Sleep(restoreElectionWait)
		assertResolves(t, m)
		if f := m.Predecessor(); m.Identity().Restored || m.Origin() != "first" || f.Index != 7 || f.Wait != minRecordedTTL {
			t.Errorf("identity %+v, origin %q", m.Identity(), m.Origin())
		}
	})
}

// G2: only the record knows how far the tokens of the previous cluster had advanced.
func TestResolveCluster_RestoredStateNeedsItsRegistry(t *testing.T) {
	m := newTestMembership(t, threeFounders, nil)
	m.ids.id = NewSuccessorIdentity(Ancestry{Clusters: []string{"x"}, Generation: 1}, 1, 0)
	if _, err := m.ResolveCluster(t.Context()); !errors.Is(err, raftstore.ErrDirectory) {
		t.Errorf("got %v, want %v", err, raftstore.ErrDirectory)
	}
}
