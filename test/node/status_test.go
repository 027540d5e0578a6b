package node

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/test/nodetest"
)

// missing returns the ids of the members that n does not hear.
func missing(n *raftlease.Node) []string {
	ids := []string{}
	for _, m := range n.Status().Members {
		if m.Silent > 0 {
			ids = append(ids, m.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// Every node knows who is missing, also one that waits for a majority.
func TestStatus_SaysWhoIsMissing(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		all := func(what string, want ...string) {
			t.Helper()
			for _, n := range c.Nodes {
				c.Eventually("node "+n.ID()+" knows "+what, func() bool { return slices.Equal(missing(n), want) })
			}
		}
		gone := c.Follower()
		c.Close(gone)
		all("who is missing", gone.ID())
		c.Start(gone.ID())
		all("that nobody is missing", []string{}...)

		for _, n := range maps.Clone(c.Nodes) {
			c.Close(n)
		}
		early := c.Start("b")
		all("who is missing", "a", "c")
		s := early.Status()
		if s.State != "waiting" || s.Cluster == "" || s.Leader != "" || !strings.Contains(s.Waiting, c.Peers["a"]) || !strings.Contains(s.Waiting, c.Peers["c"]) {
			t.Errorf("a node that waits for the others says %+v", s)
		}
		c.Start("a")
		all("who is missing", "c")
	})
}

func TestStatus_ShowsTheLimits(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		most := map[string]int{}
		for _, l := range c.Leader().Status().Limits {
			most[l.Of] = l.Most
		}
		for _, of := range []string{
			"connections", "connections from one address", "urgent calls", "other calls", "watches", "waiting acquires",
			"waiting acquires for one name", "bytes of a Put", "bytes of any other request", "names", "bytes of data", "bytes for the log",
			"connections before their handshake", "calls of List", "calls of Get", "renewals in batches",
		} {
			if most[of] == 0 {
				t.Errorf("no limit of %s in %v", of, most)
			}
		}
	})
}
