package jobmodel

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/memstore"
	"github.com/raftlease/raftlease/test/nodetest"
)

func TestMain(m *testing.M) { nodetest.Main(m) }

func TestOutcomes_Memory(t *testing.T) {
	seeds := 8
	if testing.Short() {
		seeds = 2
	}
	ForSeeds(t, seeds, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			store := memstore.New()
			defer store.Close()
			Run(t, seed, 30, store, nil)
		})
	})
}

func TestOutcomes_Raft(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs three nodes with disks")
	}
	ForSeeds(t, 2, func(t *testing.T, seed uint64) {
		nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
			store := c.Client(client.Config{Addrs: slices.Sorted(maps.Values(c.Peers))})
			defer store.Close()
			Run(t, seed, 12, store, func() {
				leader := c.Leader()
				c.Crash(c.Network, leader)
				time.Sleep(5 * time.Second)
				c.Start(leader.ID())
				c.Ready()
			})
		})
	})
}
