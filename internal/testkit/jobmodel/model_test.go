package jobmodel

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

func TestMain(m *testing.M) { nodetest.Main(m) }

// onMemory calls f for the given number of seeds, or for two under -short, each time with a new store in a new bubble.
func onMemory(t *testing.T, seeds int, f func(t *testing.T, seed uint64, store jobs.Store)) {
	if testing.Short() {
		seeds = 2
	}
	ForSeeds(t, seeds, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			store := memstore.New()
			defer store.Close()
			f(t, seed, store)
		})
	})
}

// onRaft calls f for the given number of seeds, each time with a client of a new cluster in a new bubble.
func onRaft(t *testing.T, seeds int, f func(t *testing.T, seed uint64, store jobs.Store, c *nodetest.Cluster)) {
	if testing.Short() {
		t.Skip("slow: runs three nodes with disks")
	}
	ForSeeds(t, seeds, func(t *testing.T, seed uint64) {
		nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
			store := c.Client(client.Config{Addrs: slices.Sorted(maps.Values(c.Peers))})
			defer store.Close()
			f(t, seed, store, c)
		})
	})
}

// withoutWatchIf hides the Watch method of a store, so that the runners poll it as they poll a SQL store.
func withoutWatchIf(hide bool, store jobs.Store) jobs.Store {
	if hide {
		return struct{ jobs.Store }{store}
	}
	return store
}

func TestModel_Memory(t *testing.T) {
	const seeds = 12
	met, ran := Meetings{}, 0
	onMemory(t, seeds, func(t *testing.T, seed uint64, store jobs.Store) {
		maps.Copy(met, Run(t, seed, 1, withoutWatchIf(seed%3 == 0, store), nil))
		ran++
	})
	if ran >= seeds {
		met.Check(t)
	}
}

func TestModel_Raft(t *testing.T) {
	onRaft(t, 1, func(t *testing.T, seed uint64, store jobs.Store, c *nodetest.Cluster) {
		Run(t, seed, 1, store, func() {
			leader := c.Leader()
			c.Crash(c.Network, leader)
			time.Sleep(5 * time.Second)
			c.Start(leader.ID())
			c.Ready()
		})
	})
}

func TestTenants_Memory(t *testing.T) {
	onMemory(t, 3, func(t *testing.T, seed uint64, store jobs.Store) {
		RunTenants(t, seed, 25, withoutWatchIf(seed%3 == 0, store), true)
	})
}

func TestTenants_Raft(t *testing.T) {
	onRaft(t, 1, func(t *testing.T, seed uint64, store jobs.Store, _ *nodetest.Cluster) {
		RunTenants(t, seed, 8, store, false)
	})
}

// The replica whose clock is ahead also runs on the leader, where calls are fastest.
func TestShares_Raft(t *testing.T) {
	onRaft(t, 1, func(t *testing.T, _ uint64, _ jobs.Store, c *nodetest.Cluster) {
		stores := []jobs.Store{c.Leader()}
		for _, n := range c.Nodes {
			if n != c.Leader() {
				stores = append(stores, n)
			}
		}
		CheckShares(t, [3]jobs.Store(stores))
	})
}
