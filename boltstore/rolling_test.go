package boltstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// The steps of "Changing the log store" in the package comment keep a lease and its data, in both directions, and
// the cluster serves while its members use different log stores.
func TestCluster_ChangesTheLogStoreOneNodeAtATime(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		for _, id := range nodetest.ABC {
			c.Start(id)
		}
		c.Ready()
		grant, data := nodetest.Acquire(t, c.Nodes["a"], "cursor", "owner"), "before any change"
		must(t, c.Nodes["a"].Put(nodetest.Context(t), grant, []byte(data)))

		for _, logStore := range []raftlease.LogStore{New(), journal} {
			c.LogStore = logStore
			for _, id := range []string{"a", "b", "c", "a"} { // one node gets the steps twice
				c.Close(c.Nodes[id])
				n, ctx := c.Start(id), nodetest.Context(t)
				c.Ready()
				_, err := os.Stat(filepath.Join(c.Config(id).Dir, boltFile))
				if (err == nil) != (logStore.String() == "boltdb") {
					t.Fatalf("node %s with %v: %s: %v", id, logStore, boltFile, err)
				}

				record, err := n.Get(ctx, "cursor")
				if err != nil || string(record.Data) != data {
					t.Fatalf("node %s with %v: got %q, %v, want %q", id, logStore, record.Data, err, data)
				}
				grant, err = n.Renew(ctx, grant, nodetest.TTL)
				must(t, err)
				data = id + " uses " + logStore.String()
				must(t, n.Put(ctx, grant, []byte(data)))
			}
		}
	})
}
