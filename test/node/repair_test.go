package node

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

func serverID(n *raftlease.Node) string { return nodetest.Parts(n).Store.Identity().ServerID }

// awaitVoters waits until the voters are exactly the running servers.
func awaitVoters(c *nodetest.Cluster) {
	c.T.Helper()
	c.Eventually("the running servers are the voters", func() bool {
		members := c.Leader().Status().Members
		return len(members) == len(c.Nodes) && !slices.ContainsFunc(members, func(m raftlease.Member) bool {
			return !m.Voter || c.Nodes[m.ID] == nil || serverID(c.Nodes[m.ID]) != m.Server
		})
	})
	c.Ready()
}

// A damaged member keeps its server ID only if its whole log and its term are intact. Otherwise it joins as a new
// server.
func TestDamage_InACluster(t *testing.T) {
	eachLogStore(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster, logStore raftlease.LogStore, r *rand.Rand) {
		for _, id := range nodetest.ABC {
			_, err := openWithLogStore(c, id, logStore)
			noError(t, err)
		}
		var grants grantLedger
		grants.acquireMore(t, c.Leader(), 50)
		outcomes := map[string]int{}
		for _, plan := range damageCases(r, logStore, 1) {
			if *damageRounds == 1 && r.IntN(2) == 0 { // a repair is slow, and TestDamage_Alone tries every case
				continue
			}
			id := nodetest.ABC[r.IntN(3)]
			n := c.Nodes[id]
			for range 2 {
				nodetest.Parts(n).Replica.Snapshot(100)
				grants.acquireMore(t, n, 1)
			}
			c.Close(n)
			old, dir := nodetest.Parts(n).Store, c.Config(id).Dir
			noError(t, os.RemoveAll(filepath.Join(dir, "damaged")))
			what := damageDir(t, r, dir, plan)
			before := readFiles(t, dir)
			n, err := openWithLogStore(c, id, logStore)
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			now := nodetest.Parts(n).Store
			if serverID(n) == old.Identity().ServerID {
				outcomes["complete"]++
				_, had := old.LastEntry()
				_, has := now.LastEntry()
				if has < had || now.Stable.Promised() < old.Stable.Promised() {
					t.Fatalf("%s: the server has index %d and term %d, and had %d and %d", what, has, now.Stable.Promised(), had, old.Stable.Promised())
				}
			} else {
				outcomes["repaired"]++
				if !filesPreserved(before, readFiles(t, filepath.Join(dir, "damaged"))) {
					t.Fatalf("%s: the damaged files were not kept", what)
				}
			}
			awaitVoters(c)
			grants.assertPresent(t, n, what)
		}
		t.Log(outcomes)
		if len(outcomes) < 2 {
			t.Error("want both outcomes")
		}
	})
}

func stopAndDeleteRaftDB(c *nodetest.Cluster, id string) {
	c.Close(c.Nodes[id])
	noError(c.T, os.Remove(filepath.Join(c.Dir, id, "raft.db")))
}

// A damaged node must not empty its directory unless a majority runs without it. If all founders emptied their
// directories, they would form a new cluster and grant held leases again.
func TestRepair_NeedsAMajorityWithoutTheNode(t *testing.T) {
	for name, damaged := range map[string]int{"two of three": 2, "all": 3} {
		t.Run(name, func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				leader := c.Leader().ID()
				ids := slices.DeleteFunc(slices.Clone(nodetest.ABC), func(id string) bool { return id == leader })
				ids = append(ids, leader)[:damaged]
				for _, id := range ids {
					stopAndDeleteRaftDB(c, id)
				}
				for _, id := range ids {
					before := readFiles(t, c.Config(id).Dir)
					_, err := openWithLogStore(c, id, raftlease.LogStore{})
					nodetest.AssertError(t, err, raftlease.ErrDisk, "raft.db", "no leader with a majority")
					if !filesPreserved(before, readFiles(t, c.Config(id).Dir)) {
						t.Errorf("the directory of node %s has changed", id)
					}
				}
			})
		})
	}
}

func TestRepair_WithARegistry(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas(nodetest.ABC...)
		s.AwaitVoters(3)
		var grants grantLedger
		grants.acquireMore(t, s.Leader(), 3)
		id, old := s.Leader().ID(), serverID(s.Leader())
		stopAndDeleteRaftDB(s.Cluster, id)
		if serverID(s.StartReplica(id)) == old {
			t.Error("the damaged server has kept its ID")
		}
		awaitVoters(s.Cluster)
		grants.assertPresent(t, s.Nodes[id], "the repair")

		for _, id := range nodetest.ABC[:2] {
			stopAndDeleteRaftDB(s.Cluster, id)
		}
		_, err := s.OpenAt("a", "a", cluster.Recorded(s.Places["a"]))
		nodetest.AssertError(t, err, raftlease.ErrDisk, "no leader with a majority")
	})
}
