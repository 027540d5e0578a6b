package raftlease

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// told is what a node tells of the past of job.
func told(t testing.TB, n *Node) string {
	t.Helper()
	hs, err := n.History(testContext(t), "job", 0)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, h := range hs {
		if h.Since.IsZero() || (h.End != "") == h.Until.IsZero() || h.Until.After(time.Now()) || time.Since(h.Since) > patience {
			t.Errorf("%s tells impossible times: %+v", n.ID(), h)
		}
		lines = append(lines, fmt.Sprint(h.Owner, " ", h.Token, " ", h.End, " ", h.Since.UnixMicro(), " ", h.Until.UnixMicro(), " ", h.Waited, " ", h.Outcome))
	}
	return strings.Join(lines, "\n")
}

// All members tell the same, also those that start again, and those that are new.
func TestNode_History(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		lead := c.leader()
		first := acquire(t, lead, "job", "x")
		granted, _ := inLine(t, c.follower(), "y")
		eventually(t, "y waits", func() bool {
			waiting, err := lead.Waiters(testContext(t), "job")
			return err == nil && len(waiting) == 1 && waiting[0].Waited > 10*time.Millisecond
		})
		if err := c.follower().Release(testContext(t), first.WithOutcome("crashed")); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("release with an unknown outcome: %v, want %v", err, lease.ErrInvalid)
		}
		if err := c.follower().Release(testContext(t), first.WithOutcome(lease.OutcomeFailed)); err != nil {
			t.Fatal(err)
		}
		<-granted
		if _, err := lead.Break(testContext(t), "job"); err != nil {
			t.Fatal(err)
		}
		acquire(t, lead, "job", "z")
		acquire(t, lead, "job2", "x")
		hs, err := lead.History(testContext(t), "job", 0)
		if err != nil || len(hs) != 3 || hs[0].Owner != "x" || hs[0].End != "released" || hs[0].Waited != 0 || hs[0].Outcome != lease.OutcomeFailed ||
			hs[1].Owner != "y" || hs[1].End != "broken" || hs[1].Waited < 10*time.Millisecond || hs[2].Owner != "z" || hs[2].End != "" {
			t.Fatalf("got %+v and %v, want x released, y who had waited broken, and z", hs, err)
		}
		want := told(t, lead)
		same := func(when string) {
			t.Helper()
			for id, n := range c.nodes {
				if got := told(t, n); got != want {
					t.Errorf("%s %s tells\n%s\nwant\n%s", when, id, got, want)
				}
			}
		}
		same("at first")

		for _, id := range []string{"a", "b", "c"} {
			if id != "b" { // which has its past from the log alone
				c.nodes[id].replica.Snapshot(256) // as the store leaves at least
			}
			c.close(c.nodes[id])
		}
		for _, id := range []string{"a", "b", "c"} {
			c.start(id)
		}
		c.ready()
		same("after a restart")

		lost := c.follower()
		c.close(lost)
		c.leader().replica.Snapshot(0) // the new disk gets it
		if err := os.RemoveAll(filepath.Join(c.dir, lost.ID())); err != nil {
			t.Fatal(err)
		}
		c.start(lost.ID())
		c.ready()
		same("with a new disk")

		all, err := c.leader().History(testContext(t), "", time.Nanosecond)
		if err != nil || len(all) != 2 || all[0].Owner != "z" || all[1].Name != "job2" {
			t.Errorf("of all leases lately: %+v and %v, want those that are live", all, err)
		}
		if _, err := c.leader().History(testContext(t), " ", 0); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("of a bad name: %v, want %v", err, lease.ErrInvalid)
		}
	})
}

// Who looks at the past often does so in an outage.
func TestNode_HistoryWithoutALeader(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		acquire(t, c.leader(), "job", "x")
		n := c.follower()
		want := told(t, n)
		for _, other := range c.nodes {
			if other != n {
				c.close(other)
			}
		}
		if got := told(t, n); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Clients take turns at histories. In an outage each turn must not wait for a leader again.
func TestNode_ManyHistoriesWithoutALeader(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		last := c.follower()
		cl := c.client(client.Config{Addrs: []string{c.addr(last.ID())}})
		for _, n := range c.nodes {
			if n != last {
				c.close(n)
			}
		}
		began := time.Now()
		var readers sync.WaitGroup
		for range 60 {
			readers.Go(func() {
				if _, err := cl.History(testContext(t), "job", 0); err != nil {
					t.Error(err)
				}
			})
		}
		readers.Wait()
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("the last answer came after %v", took)
		}
	})
}
