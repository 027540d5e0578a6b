package nodetest

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/transport/memnet"
)

// Replicas is a service whose replicas come and go, each with the same configuration and
// a disk that goes with it.
type Replicas struct {
	*Cluster
	Memory  *clustertest.Memory
	Network *memnet.Network
	Places  map[string]*clustertest.Place
	Loads   atomic.Int64 // of the record, by all

	mu      sync.Mutex
	written cluster.Record // the last that a node wrote
}

// watched is a registry that sees how nodes use the record.
type watched struct {
	cluster.Registry
	s *Replicas
}

func (w watched) Load(ctx context.Context) (cluster.Record, error) {
	w.s.Loads.Add(1)
	return w.Registry.Load(ctx)
}

// Swap implements cluster.Registry. G1: the voters of a cluster never change from one record
// to the next, but by one that has them before and after the change. Else a replica with an
// empty disk could take those for all who can elect a leader who are not.
func (w watched) Swap(ctx context.Context, from, to cluster.Record) error {
	err := w.Registry.Swap(ctx, from, to)
	if err != nil {
		return err
	}
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	ours := from.Equal(w.s.written) && from.Cluster == to.Cluster // no other writer has changed it
	if ours && len(from.Voters) == 1 && len(to.Voters) == 1 && !slices.EqualFunc(from.Voters[0], to.Voters[0], sameServer) {
		w.s.T.Errorf("the record goes from voters %v to %v at once", from.Voters, to.Voters)
	}
	w.s.written = to
	return nil
}

// sameServer leaves out the place, which may become known later.
func sameServer(a, b cluster.Voter) bool { return a.Server == b.Server }

// InReplicas calls f in a bubble with virtual time, and closes all nodes.
func InReplicas(t *testing.T, f func(t *testing.T, s *Replicas)) {
	synctest.Test(t, func(t *testing.T) {
		s := &Replicas{
			Cluster: &Cluster{T: t, Dir: t.TempDir(), Nodes: map[string]*raftlease.Node{}},
			Memory:  clustertest.NewMemory(1), Network: memnet.New(), Places: map[string]*clustertest.Place{},
		}
		f(t, s)
		for _, n := range s.Nodes {
			if err := n.Close(); err != nil {
				t.Errorf("close node %s: %v", n.ID(), err)
			}
		}
	})
}

// Begin starts a replica, at a new place if it is new, else with the disk that it had.
func (s *Replicas) Begin(id string) *raftlease.Node {
	s.T.Helper()
	if s.Places[id] == nil {
		s.Places[id] = s.Memory.Start(id)
	}
	n, err := s.OpenAt(id, id, cluster.Recorded(watched{s.Places[id], s}))
	if err != nil {
		s.T.Fatal(err)
	}
	s.Nodes[id] = n
	return n
}

// OpenAt opens the node of a replica that has this address now.
func (s *Replicas) OpenAt(id, address string, in raftlease.Cluster) (*raftlease.Node, error) {
	on := host.Machine(filepath.Join(s.Dir, id))
	on.Network, on.Holder, on.SnapshotEvery = s.Network.Host(address), virtual{}, 16
	return raftlease.OpenOn(raftlease.Config{ID: id, Dir: id, Listen: address + ":7400", Cluster: in, Logger: cmp.Or[raftlease.Logger](s.Log, Logger(s.T))}, on)
}

// Retire stops a replica that does not come back.
func (s *Replicas) Retire(id string) {
	s.T.Helper()
	s.Places[id].SetLeaving(true)
	s.Close(s.Nodes[id])
	s.Places[id].End()
}

// Lose ends a replica and its disk without a word.
func (s *Replicas) Lose(id string) {
	n := s.Nodes[id]
	delete(s.Nodes, id)
	s.Network.Crash(id)
	n.Close()
	s.Places[id].End()
}

// Votes waits until so many servers have votes, and all of them run.
func (s *Replicas) Votes(n int) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("%d voters, which run", n), func() bool {
		count := 0
		for _, m := range s.Leader().Status().Members {
			if m.Voter {
				if s.Nodes[m.ID] == nil {
					return false
				}
				count++
			}
		}
		return count == n
	})
}
