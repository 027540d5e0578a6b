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
	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// Replicas simulates a service that uses a registry, and whose replicas come and go. All replicas have the same
// configuration. Each has its own volume, which is lost when the replica is retired or destroyed.
type Replicas struct {
	*Cluster
	Memory  *clustertest.Memory
	Network *memnet.Network
	Places  map[string]*clustertest.Place
	Loads   atomic.Int64 // reads of the cluster record, by all nodes

	mu                sync.Mutex
	lastWrittenRecord cluster.Record // the last record that a node wrote
}

// checkedRegistry counts the reads of the cluster record, and checks its writes.
type checkedRegistry struct {
	cluster.Registry
	replicas *Replicas
}

func (w checkedRegistry) Load(ctx context.Context) (cluster.Record, error) {
	w.replicas.Loads.Add(1)
	return w.Registry.Load(ctx)
}

// Swap implements cluster.Registry. It checks G1: the voters change only through an intermediate record that lists
// both the old and the new set. Otherwise a replica with an empty disk could be wrong about which servers can elect a
// leader.
func (w checkedRegistry) Swap(ctx context.Context, from, to cluster.Record) error {
	err := w.Registry.Swap(ctx, from, to)
	if err != nil {
		return err
	}
	w.replicas.mu.Lock()
	defer w.replicas.mu.Unlock()
	// Skip the check if the test has replaced the record since the last swap.
	ours := from.Equal(w.replicas.lastWrittenRecord) && from.Cluster == to.Cluster
	if ours && len(from.Voters) == 1 && len(to.Voters) == 1 && !slices.EqualFunc(from.Voters[0], to.Voters[0], sameServer) {
		w.replicas.T.Errorf("the record goes from voters %v to %v at once", from.Voters, to.Voters)
	}
	w.replicas.lastWrittenRecord = to
	return nil
}

// sameServer compares voters without their place, which may become known later.
func sameServer(a, b cluster.Voter) bool { return a.Server == b.Server }

// InReplicas calls f in virtual time with a service that has no replicas yet, and then closes all nodes.
func InReplicas(t *testing.T, f func(t *testing.T, s *Replicas)) {
	synctest.Test(t, func(t *testing.T) {
		s := &Replicas{
			Cluster: &Cluster{T: t, Dir: TempDir(t), Nodes: map[string]*raftlease.Node{}},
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

// StartReplica starts the replica id. A replica that has run before keeps its volume, and a new replica gets a new one.
func (s *Replicas) StartReplica(id string) *raftlease.Node {
	s.T.Helper()
	if s.Places[id] == nil {
		s.Places[id] = s.Memory.Start(id)
	}
	n, err := s.OpenAt(id, id, cluster.Recorded(checkedRegistry{s.Places[id], s}))
	if err != nil {
		s.T.Fatal(err)
	}
	s.Nodes[id] = n
	return n
}

// StartReplicas starts replicas in the given order.
func (s *Replicas) StartReplicas(ids ...string) {
	s.T.Helper()
	for _, id := range ids {
		s.StartReplica(id)
	}
}

// OpenAt opens the node of replica id at the given host name.
func (s *Replicas) OpenAt(id, address string, in raftlease.Cluster) (*raftlease.Node, error) {
	on := host.Machine(filepath.Join(s.Dir, id))
	on.Network, on.Holder, on.SnapshotEvery = s.Network.Host(address), clock.VirtualTime{}, 16
	return hosted.Open(raftlease.Config{ID: id, Dir: id, Listen: address + ":7400", Cluster: in, Logger: cmp.Or[raftlease.Logger](s.Log, Logger(s.T))}, on)
}

// Retire stops a replica gracefully and permanently.
func (s *Replicas) Retire(id string) {
	s.T.Helper()
	s.Places[id].SetLeaving(true)
	s.Close(s.Nodes[id])
	s.Places[id].End()
}

// Destroy crashes a replica and removes its volume.
func (s *Replicas) Destroy(id string) {
	n := s.Nodes[id]
	delete(s.Nodes, id)
	s.Network.Crash(id)
	n.Close()
	s.Places[id].End()
}

// AwaitVoters waits until there are exactly n voters, all of them running.
func (s *Replicas) AwaitVoters(n int) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("%d running voters", n), func() bool {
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
