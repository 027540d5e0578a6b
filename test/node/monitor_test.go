package node

import (
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/history"
	"github.com/raftlease/raftlease/test/nodetest"
)

// happens waits until a node tells an event, and returns it.
func happens(t testing.TB, n *raftlease.Node, what string, is func(history.Event) bool) (found history.Event) {
	t.Helper()
	nodetest.Eventually(t, what, func() bool {
		_, _ = nodetest.Parts(n).Monitor.Look(nodetest.Context(t), nil)
		events := nodetest.Parts(n).Monitor.Present().Events
		i := slices.IndexFunc(events, is)
		if i >= 0 {
			found = events[i]
		}
		return i >= 0
	})
	return found
}

// A follower tells what only the leader knows.
func TestNode_TellsPeopleWhatHappens(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		lead, n := c.Leader(), c.Follower()
		g := nodetest.Acquire(t, lead, "job", "x")
		granted, _ := inLine(t, lead, "y")
		e := happens(t, n, "y waits", func(e history.Event) bool { return e.Kind == history.Waits && slices.Equal(e.Line, []string{"y"}) })
		if e.Name != "job" {
			t.Errorf("y waits for %q, want job", e.Name)
		}
		handed := handover(t, lead, "y")
		happens(t, n, "y is to have it", func(e history.Event) bool { return e.Kind == history.Wanted && e.Name == "job" && e.Owner == "y" })
		if err := lead.Release(nodetest.Context(t), g); err != nil {
			t.Fatal(err)
		}
		<-granted
		<-handed
		e = happens(t, n, "it was handed over", func(e history.Event) bool { return e.Kind == history.HandedOver })
		if e.Token != g.Token || e.Owner != "x" || e.Held <= 0 {
			t.Errorf("it tells %+v, want the grant of x", e)
		}
		left, err := nodetest.Parts(n).Monitor.Look(nodetest.Context(t), []string{"job", "free"})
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
		e = happens(t, n, "another one leads", func(e history.Event) bool { return e.Kind == history.Leader && e.Node != "" && e.Node != id })
		if e.Term == 0 {
			t.Errorf("it tells no term: %+v", e)
		}
		happens(t, n, "the former leader is missing", func(e history.Event) bool { return e.Kind == history.Lost && e.Node == id })
		for _, m := range nodetest.Parts(n).Monitor.Status().Members {
			if (m.Silent > 0) != (m.ID == id) {
				t.Errorf("%s is silent for %v", m.ID, m.Silent)
			}
		}
		c.Start(id)
		happens(t, n, "it is back", func(e history.Event) bool { return e.Kind == history.Back && e.Node == id })
	})
}

// The loss of a leader is not dated before changes that it still made.
func TestNode_DatesTheLossOfALeader(t *testing.T) {
	for _, uptime := range []time.Duration{11 * time.Second, 13 * time.Second, 14 * time.Second} { // between two discovery probes
		nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
			time.Sleep(uptime)
			lead, n := c.Leader(), c.Follower()
			crashed := time.Now()
			c.Lose(c.Network, lead)
			e := happens(t, n, "the leader is missing", func(e history.Event) bool { return e.Kind == history.Lost })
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
