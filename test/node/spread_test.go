package node

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// shardTracker records which replica works on each shard, and checks that no two do so at once.
type shardTracker struct {
	mu            sync.Mutex
	grantsByShard map[string]map[string]lease.Grant // the current grants, by shard name and then by node ID
}

func (s *shardTracker) shardsPerNode() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := map[string]int{}
	for _, by := range s.grantsByShard {
		for id := range by {
			n[id]++
		}
	}
	return n
}

// runSpread runs lease.Spread on n until ctx ends or the node closes.
func (s *shardTracker) runSpread(ctx context.Context, t testing.TB, n *raftlease.Node) error {
	job := lease.Job{Name: "orders", TTL: 3 * time.Second, Require: lease.Exclusive}
	shards := lease.Shards{Names: lease.Numbered(30), Settle: 500 * time.Millisecond}
	return lease.Spread(ctx, n, job, shards, func(ctx context.Context, shard string, g lease.Grant) error {
		s.mu.Lock()
		for id, o := range s.grantsByShard[shard] {
			if o.Check() == nil && g.Check() == nil {
				t.Errorf("%s and %s have shard %s at once (G1, G4)", id, n.ID(), shard)
			}
		}
		if s.grantsByShard[shard] == nil {
			s.grantsByShard[shard] = map[string]lease.Grant{}
		}
		s.grantsByShard[shard][n.ID()] = g
		s.mu.Unlock()
		<-ctx.Done()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.grantsByShard[shard], n.ID())
		return nil
	})
}

// Three replicas have ten shards each. When the leader closes, only its ten shards move. The other replicas keep their
// shards through the leader change.
func TestNode_SpreadOutlivesTheLeader(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		s := shardTracker{grantsByShard: map[string]map[string]lease.Grant{}}
		ctx, cancel := context.WithCancel(context.Background())
		var all sync.WaitGroup
		defer all.Wait()
		defer cancel()
		ended := make(chan error, 3)
		for _, n := range c.Nodes {
			all.Go(func() { ended <- s.runSpread(ctx, t, n) })
		}
		nodetest.Eventually(t, "ten shards each", func() bool {
			n := s.shardsPerNode()
			return n["a"] == 10 && n["b"] == 10 && n["c"] == 10
		})
		s.mu.Lock()
		before := map[string]uint64{}
		leader := c.Leader()
		for shard, by := range s.grantsByShard {
			for id, g := range by {
				if id != leader.ID() {
					before[shard] = g.Token
				}
			}
		}
		s.mu.Unlock()
		if err := leader.Close(); err != nil {
			t.Error(err)
		}
		delete(c.Nodes, leader.ID())
		if err := <-ended; !errors.Is(err, lease.ErrClosed) {
			t.Errorf("the replica of the closed node: %v, want %v", err, lease.ErrClosed)
		}
		nodetest.Eventually(t, "fifteen shards each", func() bool {
			n := s.shardsPerNode()
			return len(n) == 2 && n["a"]+n["b"]+n["c"] == 30 && n["a"]*n["b"]*n["c"] == 0 && max(n["a"], n["b"], n["c"]) == 15
		})
		s.mu.Lock()
		defer s.mu.Unlock()
		for shard, by := range s.grantsByShard {
			for _, g := range by {
				if was, kept := before[shard]; kept && g.Token != was {
					t.Errorf("shard %s moved, too: token %d after %d", shard, g.Token, was)
				}
			}
		}
	})
}
