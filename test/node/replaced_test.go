package node

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// readKeptBackup returns the only backup in the directory of node id, and checks that it has today's data.
func (c earlyRestore) readKeptBackup(id string) []byte {
	c.T.Helper()
	kept, _ := filepath.Glob(filepath.Join(c.Dir, id, raftstore.DiscardedFiles))
	if len(kept) != 1 {
		c.T.Fatalf("node %s has kept %q, want one file", id, kept)
	}
	file, err := os.ReadFile(kept[0])
	c.must(err)
	if !bytes.Contains(file, []byte("today")) {
		c.T.Errorf("%s lacks today's data", kept[0])
	}
	return file
}

// The directory of a restore drill runs at a founder's address. The members yield to it, and no offline command loses
// their data: a recovery uses it, and a restore into the directory keeps it as a start would.
func TestReplaced_OfflineCommandsKeepTheData(t *testing.T) {
	inEarlyRestore(t, nodetest.ABC, func(t *testing.T, c earlyRestore) {
		c.Close(c.Nodes["a"])
		cfg := c.Config("a")
		cfg.Listen, cfg.Cluster = c.Addr("drill"), raftlease.Alone()
		drill, err := c.OpenConfig(cfg)
		c.must(err)
		c.must(errors.Join(drill.Ready(nodetest.Context(t)), drill.Close()))
		c.Start("a")
		for _, id := range []string{"b", "c"} {
			nodetest.AwaitStop(t, c.Nodes[id], raftlease.ErrRemoved, raftstore.DiscardedFiles)
		}
		marked, err := raftlease.InspectDirectory(filepath.Join(c.Dir, "b"))
		c.must(err)
		recovered, err := raftlease.Recover(filepath.Join(c.Dir, "b"), time.Minute)
		if err != nil || recovered.Data != len("today") || recovered.Index != marked.Index {
			t.Errorf("recovered %+v (%v), want today's data as in %+v", recovered, err, marked)
		}
		var file bytes.Buffer
		c.must(c.Nodes["a"].SaveSnapshot(nodetest.Context(t), &file))
		_, err = raftlease.RestoreSnapshot(filepath.Join(c.Dir, "c"), &file, time.Minute)
		c.must(err)
		c.readKeptBackup("c")
	})
}

// G2: a staging node that was seeded from a backup starts once with production's record. Production's data returns from
// a kept file, with larger tokens.
func TestReplaced_StagingMeetsProduction(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		sleepToPresent()
		c := earlyRestore{s.Cluster}
		s.StartReplicas(nodetest.ABC...)
		s.AwaitVoters(3)
		c.restoreOnA()
		before := nodetest.Acquire(t, s.Leader(), "job", "one")
		for _, record := range []cluster.Registry{clustertest.NewMemory(1).Start("a"), s.Places["a"]} {
			staging, err := s.OpenAt("a", "a", cluster.Recorded(record))
			c.must(err)
			time.Sleep(time.Minute)
			c.must(staging.Close())
		}
		for _, id := range []string{"b", "c"} {
			nodetest.AwaitStop(t, s.Nodes[id], raftlease.ErrRemoved)
			s.StartReplica(id)
			s.Destroy(id)
			c.readKeptBackup(id)
		}
		s.Places["a"].End()
		_, err := raftlease.RestoreSnapshot(filepath.Join(s.Dir, "d"), bytes.NewReader(c.readKeptBackup("b")), time.Minute)
		c.must(err)
		s.StartReplica("d")
		c.checkData("d", "today")
		if g := nodetest.Acquire(t, s.Leader(), "job", "two"); g.Token <= before.Token {
			t.Errorf("token %d after %d", g.Token, before.Token)
		}
	})
}

// G1: a cluster is replaced on purpose, and a majority of its machines returns later. They yield although they are
// healthy, and grant nothing that the successor has granted.
func TestReplaced_ReturningMajorityYields(t *testing.T) {
	for _, when := range []string{"the list of founders is shorter", "the successor restarts"} {
		t.Run(when, func(t *testing.T) {
			inEarlyRestore(t, nodetest.ABC, func(t *testing.T, c earlyRestore) {
				c.CloseAll()
				cfg, restarts := c.Config("a"), when == "the successor restarts"
				cfg.Cluster = raftlease.Founders(cfg.Listen) // with the whole list, it would wait for the others
				successor, err := c.OpenConfig(cfg)
				c.must(err)
				c.Nodes["a"] = successor
				c.Ready()
				_, err = successor.Acquire(nodetest.Context(t), "job", "one", time.Hour)
				c.must(err)
				if restarts {
					c.Close(successor)
				}
				c.Start("b")
				c.Start("c")
				if restarts {
					c.Ready()
					c.Start("a")
				}
				c.checkData("a", "yesterday")
				c.readKeptBackup("b")
				c.cutA(true)
				if _, err := c.Nodes["b"].Acquire(nodetest.Context(t), "job", "two", nodetest.TTL); err == nil {
					t.Error("two holders")
				}
			})
		})
	}
}

// G1: the record is rolled back past a restore while the successor is down. The successor rewrites it, so the old
// server yields even if it cannot reach the successor.
func TestReplaced_RolledBackRecordDoesNotReviveTheOldCluster(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		sleepToPresent()
		c := earlyRestore{s.Cluster}
		s.StartReplica("a")
		putData(t, s.Leader(), nodetest.Acquire(t, s.Leader(), "cursor", "owner"), "today")
		var file bytes.Buffer
		c.must(s.Leader().SaveSnapshot(nodetest.Context(t), &file))
		old, err := s.Places["a"].Load(t.Context())
		c.must(err)
		s.Destroy("a")
		_, err = raftlease.RestoreSnapshot(filepath.Join(s.Dir, "b"), &file, time.Minute)
		c.must(err)
		s.StartReplica("b")
		c.checkData("b", "today")
		s.CloseAll()
		current, err := s.Places["b"].Load(t.Context())
		c.must(errors.Join(err, s.Places["b"].Swap(t.Context(), current, old)))
		s.StartReplica("b")
		c.checkData("b", "today")
		s.CloseAll()
		delete(s.Places, "a")
		if _, err := s.StartReplica("a").Acquire(nodetest.Context(t), "job", "two", nodetest.TTL); err == nil {
			t.Error("the old cluster grants again")
		}
		c.readKeptBackup("a")
	})
}
