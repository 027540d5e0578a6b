package raftlease

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/memnet"
)

// Builds, by the newest level that they read.
const (
	oldBuild raftstore.Level = 0
	newBuild                 = raftstore.NewestLevel
)

// greeted is after which time all members have greeted each other.
const greeted = 7 * time.Second

// openBuild opens a node that plays this build, in place of the one that runs.
func (c *testCluster) openBuild(id string, build raftstore.Level) error {
	c.t.Helper()
	if n := c.nodes[id]; n != nil {
		c.close(n)
	}
	cfg := c.config(id)
	cfg.Listen = c.addr(id)
	on := c.host(cfg)
	on.Behind = raftstore.NewestLevel - build
	n, err := OpenOn(cfg, on)
	if err == nil {
		c.nodes[id] = n
	}
	return err
}

// deploy starts these nodes with this build, all at once, and waits until that is known.
func (c *testCluster) deploy(build raftstore.Level, ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		if err := c.openBuild(id, build); err != nil {
			c.t.Fatal(err)
		}
	}
	c.ready()
	time.Sleep(greeted)
}

func (c *testCluster) ledBy(id string) {
	c.t.Helper()
	if _, err := c.nodes[id].Transfer(testContext(c.t), id); err != nil {
		c.t.Fatal(err)
	}
}

// acquireBoth wants an AcquireAll to be refused because of the member older, or with "" granted.
func acquireBoth(t *testing.T, s lease.MultiStore, older string) {
	t.Helper()
	_, err := s.AcquireAll(testContext(t), []string{"one", "two"}, "owner", time.Hour)
	if older == "" && err != nil || older != "" && (!errors.Is(err, lease.ErrUnavailable) || !strings.Contains(err.Error(), older+" at ")) {
		t.Fatalf("acquire all with the older member %q: %v", older, err)
	}
}

// newerOnDisk has n take a snapshot, and tells what on its disk an old build could not read.
func newerOnDisk(t *testing.T, n *Node) (together, notes bool) {
	t.Helper()
	if err := n.Ready(testContext(t)); err != nil {
		t.Fatal(err)
	}
	n.replica.Snapshot(1000)
	for _, i := n.store.Last(); i > 0; i-- {
		var l raft.Log
		if n.store.Logs.GetLog(i, &l) == nil && l.Type == raft.LogCommand {
			e, _ := state.DecodeEntry(l.Data)
			for _, c := range e.Commands {
				together = together || c.Kind == state.KindTogether
			}
		}
	}
	all, err := n.store.Snapshots.List()
	if err != nil || len(all) == 0 {
		t.Fatalf("snapshots %v, %v", all, err)
	}
	_, r, err := n.store.Snapshots.Open(all[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	s, err := state.ReadSnapshot(r)
	if err != nil {
		t.Fatal(err)
	}
	return together, len(s.Notes) > 0
}

// G8: a cluster is upgraded in part, goes back, and is upgraded whole, while a lease is held. The
// node that was just replaced leads. Nothing new is on any disk before the last one reads it.
func TestUpgrade_AndBack(t *testing.T) {
	inMemory(t, abc, func(t *testing.T, c *testCluster) {
		c.deploy(oldBuild, abc...)
		held, err := c.nodes["a"].Acquire(testContext(t), "held", "owner", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		cl := c.client(client.Config{Addrs: []string{c.addr("a"), c.addr("b"), c.addr("c")}})
		for i, step := range []struct {
			id    string
			build raftstore.Level
			older string
		}{
			{"a", newBuild, "b"}, {"b", newBuild, "c"},
			{"a", oldBuild, "a"}, {"c", newBuild, "a"}, // each has been new, but never all at once
			{"b", oldBuild, "b"}, {"c", oldBuild, "c"},
			{"a", newBuild, "b"}, {"b", newBuild, "c"}, {"c", newBuild, ""},
		} {
			c.deploy(step.build, step.id)
			c.ledBy(step.id)
			acquire(t, c.nodes[step.id], fmt.Sprint("job ", i), "owner")
			acquireBoth(t, cl, step.older)
			for id, n := range c.nodes {
				acquireBoth(t, n, step.older)
				if held, err = n.Renew(testContext(t), held, time.Hour); err != nil {
					t.Fatalf("step %d: %v", i, err)
				}
				if together, notes := newerOnDisk(t, n); together != (step.older == "") || notes != together {
					t.Fatalf("step %d: node %s has Together %t and notes %t, while %q is older", i, id, together, notes, step.older)
				}
			}
		}
	})
}

// An older member counts without a vote and while it is down, also for processes that have never
// seen it, until it is removed.
func TestUpgrade_WaitsForAMemberThatIsDown(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.deploy(oldBuild, "d")
		for _, n := range c.nodes {
			c.close(n)
		}
		c.deploy(newBuild, abc...)
		for _, id := range abc {
			c.ledBy(id)
			acquireBoth(t, c.nodes[id], "d")
		}
		if err := c.leader().RemoveMember(testContext(t), "d"); err != nil {
			t.Fatal(err)
		}
		acquireBoth(t, c.leader(), "")
	})
}

// Equal builds lose nothing by a member that has been down from the first moment.
func TestUpgrade_EqualBuildsWithAMemberDown(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		for _, n := range c.nodes {
			c.close(n)
		}
		c.start("b")
		acquireBoth(t, c.start("c"), "")
	})
}

// Once a level is in use an older build does not start, and takes nothing away from the others.
func TestUpgrade_KeepsAnOlderBuildOut(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		refused := func(id, who string) {
			t.Helper()
			if err := c.openBuild(id, oldBuild); !errors.Is(err, ErrVersion) {
				t.Fatalf("%s: %v, want ErrVersion", who, err)
			}
		}
		c.ledBy("a")
		c.close(c.nodes["c"])
		acquireBoth(t, c.nodes["a"], "")
		refused("c", "a member that was down meanwhile")
		refused("d", "a new node")
		if got := c.nodes["a"].Status().Members; len(got) != 3 {
			t.Errorf("members %v, want three", got)
		}
		time.Sleep(greeted)
		c.close(c.nodes["a"])
		refused("b", "a follower that has nobody to ask")
		c.deploy(newBuild, "b", "c")
		acquireBoth(t, c.leader(), "")
	})
}

// A node that joins hears of the leader before its log names any member. A call at that moment
// must not put a level into use that the members cannot read.
func TestUpgrade_ANewerNodeJoins(t *testing.T) {
	inMemory(t, abc, func(t *testing.T, c *testCluster) {
		c.deploy(oldBuild, abc...)
		c.deploy(newBuild, "a")
		c.ledBy("a")
		c.network.SetLink("a", "d", memnet.Link{Delay: func() time.Duration { return 20 * time.Millisecond }})
		if err := c.openBuild("d", newBuild); err != nil {
			t.Fatal(err)
		}
		acquireBoth(t, c.nodes["d"], "b")
		time.Sleep(2 * greeted)
		acquireBoth(t, c.nodes["a"], "b")
		c.deploy(oldBuild, "b")
	})
}
