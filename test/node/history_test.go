package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// historyOf returns the history of the lease "job" as n reports it.
func historyOf(t testing.TB, n *raftlease.Node) string {
	t.Helper()
	hs, err := n.History(nodetest.Context(t), "job", 0)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, h := range hs {
		if h.Since.IsZero() || (h.End != "") == h.Until.IsZero() || h.Until.After(time.Now()) || time.Since(h.Since) > nodetest.WaitTimeout {
			t.Errorf("%s reports impossible times: %+v", n.ID(), h)
		}
		lines = append(lines, fmt.Sprint(h.Owner, " ", h.Token, " ", h.End, " ", h.Since.UnixMicro(), " ", h.Until.UnixMicro(), " ", h.Waited, " ", h.Outcome))
	}
	return strings.Join(lines, "\n")
}

// All members report the same history, including restarted and new ones.
func TestNode_History(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		lead := c.Leader()
		first := nodetest.Acquire(t, lead, "job", "x")
		granted, _ := startWaiter(t, c.Follower(), "y")
		nodetest.Eventually(t, "y waits", func() bool {
			waiting, err := lead.Waiters(nodetest.Context(t), "job")
			return err == nil && len(waiting) == 1 && waiting[0].Waited > 10*time.Millisecond
		})
		if err := c.Follower().Release(nodetest.Context(t), first.WithOutcome("crashed")); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("release with an unknown outcome: %v, want %v", err, lease.ErrInvalid)
		}
		if err := c.Follower().Release(nodetest.Context(t), first.WithOutcome(lease.OutcomeFailed)); err != nil {
			t.Fatal(err)
		}
		<-granted
		if _, err := lead.Break(nodetest.Context(t), "job"); err != nil {
			t.Fatal(err)
		}
		nodetest.Acquire(t, lead, "job", "z")
		nodetest.Acquire(t, lead, "job2", "x")
		hs, err := lead.History(nodetest.Context(t), "job", 0)
		if err != nil || len(hs) != 3 || hs[0].Owner != "x" || hs[0].End != "released" || hs[0].Waited != 0 || hs[0].Outcome != lease.OutcomeFailed ||
			hs[1].Owner != "y" || hs[1].End != "broken" || hs[1].Waited < 10*time.Millisecond || hs[2].Owner != "z" || hs[2].End != "" {
			t.Fatalf("got %+v and %v, want x released, y who had waited broken, and z", hs, err)
		}
		want := historyOf(t, lead)
		same := func(when string) {
			t.Helper()
			for id, n := range c.Nodes {
				if got := historyOf(t, n); got != want {
					t.Errorf("%s %s reports\n%s\nwant\n%s", when, id, got, want)
				}
			}
		}
		same("at first")

		for _, id := range []string{"a", "b", "c"} {
			if id != "b" { // b rebuilds its history from the log alone
				nodetest.Parts(c.Nodes[id]).Replica.Snapshot(256) // the minimum number of entries that the store keeps
			}
			c.Close(c.Nodes[id])
		}
		for _, id := range []string{"a", "b", "c"} {
			c.Start(id)
		}
		c.Ready()
		same("after a restart")

		lost := c.Follower()
		c.Close(lost)
		nodetest.Parts(c.Leader()).Replica.Snapshot(0) // compacts the log, so the new disk needs the snapshot
		if err := os.RemoveAll(filepath.Join(c.Dir, lost.ID())); err != nil {
			t.Fatal(err)
		}
		c.Start(lost.ID())
		c.Ready()
		same("with a new disk")

		all, err := c.Leader().History(nodetest.Context(t), "", time.Nanosecond)
		if err != nil || len(all) != 2 || all[0].Owner != "z" || all[1].Name != "job2" {
			t.Errorf("of all leases lately: %+v and %v, want those that are live", all, err)
		}
		if _, err := c.Leader().History(nodetest.Context(t), " ", 0); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("of a bad name: %v, want %v", err, lease.ErrInvalid)
		}
	})
}

// Operators often need the history during an outage.
func TestNode_HistoryWithoutALeader(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.Acquire(t, c.Leader(), "job", "x")
		n := c.Follower()
		want := historyOf(t, n)
		for _, other := range c.Nodes {
			if other != n {
				c.Close(other)
			}
		}
		if got := historyOf(t, n); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// History calls have a concurrency limit. During an outage, the queued calls must not each wait for a leader in turn.
func TestNode_ManyHistoriesWithoutALeader(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		last := c.Follower()
		cl := c.Client(client.Config{Addrs: []string{c.Addr(last.ID())}})
		for _, n := range c.Nodes {
			if n != last {
				c.Close(n)
			}
		}
		began := time.Now()
		var readers sync.WaitGroup
		for range 60 {
			readers.Go(func() {
				if _, err := cl.History(nodetest.Context(t), "job", 0); err != nil {
					t.Error(err)
				}
			})
		}
		readers.Wait()
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("the last response came after %v", took)
		}
	})
}
