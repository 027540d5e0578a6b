package node

import (
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/leases/history"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// awaitEvent waits until n reports a matching event, and returns it.
func awaitEvent(t testing.TB, n *raftlease.Node, what string, matches func(history.Event) bool) (found history.Event) {
	t.Helper()
	nodetest.Eventually(t, what, func() bool {
		_, _ = nodetest.Parts(n).Monitor.QueryLeader(nodetest.Context(t), nil)
		events := nodetest.Parts(n).Monitor.Present().Events
		i := slices.IndexFunc(events, matches)
		if i >= 0 {
			found = events[i]
		}
		return i >= 0
	})
	return found
}

// A follower's monitor reports events that only the leader observes.
func TestNode_MonitorReportsEvents(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		lead, n := c.Leader(), c.Follower()
		g := nodetest.Acquire(t, lead, "job", "x")
		granted, _ := startWaiter(t, lead, "y")
		e := awaitEvent(t, n, "y waits", func(e history.Event) bool {
			return e.Kind == history.WaitersChanged && slices.Equal(e.Waiters, []string{"y"})
		})
		if e.Name != "job" {
			t.Errorf("y waits for %q, want job", e.Name)
		}
		handed := startHandover(t, lead, "y")
		awaitEvent(t, n, "a handover to y is pending", func(e history.Event) bool {
			return e.Kind == history.HandoverChanged && e.Name == "job" && e.Owner == "y"
		})
		if err := lead.Release(nodetest.Context(t), g); err != nil {
			t.Fatal(err)
		}
		<-granted
		<-handed
		e = awaitEvent(t, n, "it was handed over", func(e history.Event) bool { return e.Kind == history.HandedOver })
		if e.Token != g.Token || e.Owner != "x" || e.Held <= 0 {
			t.Errorf("got %+v, want the grant of x", e)
		}
		left, err := nodetest.Parts(n).Monitor.QueryLeader(nodetest.Context(t), []string{"job", "free"})
		if err != nil || len(left) != 1 || left["job"] <= 0 || left["job"] > 2*handoverTTL {
			t.Errorf("time left: %v, %v", left, err)
		}
		p := nodetest.Parts(n).Monitor.Present()
		leases := slices.Collect(p.Leases)
		if len(leases) != 1 || leases[0].Owner != "y" || leases[0].Since.IsZero() {
			t.Errorf("present: %+v, want the grant of y", leases)
		}

		id := lead.ID()
		c.Close(lead)
		e = awaitEvent(t, n, "another one leads", func(e history.Event) bool { return e.Kind == history.LeaderChanged && e.Node != "" && e.Node != id })
		if e.Term == 0 {
			t.Errorf("the event has no term: %+v", e)
		}
		awaitEvent(t, n, "the former leader is missing", func(e history.Event) bool { return e.Kind == history.MemberLost && e.Node == id })
		for _, m := range nodetest.Parts(n).Monitor.Status().Members {
			if (m.Silent > 0) != (m.ID == id) {
				t.Errorf("%s is silent for %v", m.ID, m.Silent)
			}
		}
		c.Start(id)
		awaitEvent(t, n, "it is back", func(e history.Event) bool { return e.Kind == history.MemberBack && e.Node == id })
	})
}

// The event for a lost leader has the time of the crash. An earlier time would place it before changes that the leader
// still made.
func TestNode_DatesTheLossOfALeader(t *testing.T) {
	for _, uptime := range []time.Duration{11 * time.Second, 13 * time.Second, 14 * time.Second} { // between two discovery probes
		nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
			time.Sleep(uptime)
			lead, n := c.Leader(), c.Follower()
			crashed := time.Now()
			c.Crash(c.Network, lead)
			e := awaitEvent(t, n, "the leader is missing", func(e history.Event) bool { return e.Kind == history.MemberLost })
			if off := e.At.Sub(crashed); off.Abs() > time.Second {
				t.Errorf("the loss is dated %v after the crash", off)
			}
		})
	}
}

func TestNode_Health(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		if err := n.Health(); err == nil {
			t.Error("a node without a cluster is healthy")
		}
		c.Start("b")
		c.Start("c")
		c.Ready()
		if err := n.Health(); err != nil {
			t.Errorf("a member that is ready: %v", err)
		}
		c.Close(c.Nodes["b"])
		c.Close(c.Nodes["c"])
		c.Eventually("without the others it is not healthy", func() bool { return n.Health() != nil })
		c.Close(n)
		if err := n.Health(); err == nil {
			t.Error("a closed node is healthy")
		}
	})
}

// Founders start one after another. The time before a founder's start is no outage.
func TestNode_ReportsNoOutageOfFoundersThatStartLate(t *testing.T) {
	for _, gap := range []time.Duration{time.Second, 1500 * time.Millisecond, 3 * time.Second} {
		nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
			for _, id := range nodetest.ABC {
				c.Start(id)
				time.Sleep(gap)
			}
			c.Ready()
			time.Sleep(6 * time.Second) // includes a round of probes
			for id, n := range c.Nodes {
				for _, e := range nodetest.Parts(n).Monitor.Present().Events {
					if e.Kind == history.MemberLost {
						t.Errorf("with starts %v apart, %s reports that %s went down at %v", gap, id, e.Node, e.At)
					}
				}
			}
		})
	}
}

// A founder that has helped to form the cluster and then dies is an outage, however young the cluster is.
func TestNode_ReportsAFounderThatDiesAtOnce(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		lead, dead := c.Leader(), c.Follower()
		c.Crash(c.Network, dead)
		awaitEvent(t, lead, "the founder is missing", func(e history.Event) bool { return e.Kind == history.MemberLost && e.Node == dead.ID() })
	})
}
