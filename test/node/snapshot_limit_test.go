package node

import (
	"context"
	"io"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// Each runner of package jobs keeps a watch, so a large fleet takes all watches of all members. A backup must still work.
func TestSnapshot_IsSavedWhileAllWatchesAreTaken(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		cl := c.Client(client.Config{Addrs: slices.Sorted(maps.Values(c.Peers))})
		ctx, cancel := context.WithCancel(t.Context())
		var watches sync.WaitGroup
		defer watches.Wait()
		defer cancel()
		for range 512 * len(c.Nodes) {
			watches.Go(func() { _ = cl.Watch(ctx, "orders/", 0, func(lease.Event) error { return nil }) })
		}
		synctest.Wait()
		for id, n := range c.Nodes {
			for _, l := range n.Status().Limits {
				if l.Of == "watches" && l.Used != l.Most {
					t.Fatalf("member %s has %d of %d watches, want all", id, l.Used, l.Most)
				}
			}
		}
		if err := cl.SaveSnapshot(nodetest.Context(t), io.Discard); err != nil {
			t.Error(err)
		}
	})
}
