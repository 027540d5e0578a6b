package node

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// silentMembers returns the IDs of the members that do not respond to n.
func silentMembers(n *raftlease.Node) []string {
	ids := []string{}
	for _, m := range n.Status().Members {
		if m.Silent > 0 {
			ids = append(ids, m.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// Every node reports the missing members, even while it waits for a majority.
func TestStatus_ReportsMissingMembers(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		all := func(what string, want ...string) {
			t.Helper()
			for _, n := range c.Nodes {
				c.Eventually("node "+n.ID()+" knows "+what, func() bool { return slices.Equal(silentMembers(n), want) })
			}
		}
		gone := c.Follower()
		c.Close(gone)
		all("the missing members", gone.ID())
		c.Start(gone.ID())
		all("that no member is missing", []string{}...)

		for _, n := range maps.Clone(c.Nodes) {
			c.Close(n)
		}
		early := c.Start("b")
		all("the missing members", "a", "c")
		s := early.Status()
		if s.State != "waiting" || s.Cluster == "" || s.Leader != "" || !strings.Contains(s.Waiting, c.Peers["a"]) || !strings.Contains(s.Waiting, c.Peers["c"]) {
			t.Errorf("a node that waits for the others says %+v", s)
		}
		c.Start("a")
		all("the missing members", "c")
	})
}

func TestStatus_ShowsTheLimits(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		limits := map[string]int{}
		for _, l := range c.Leader().Status().Limits {
			limits[l.Of] = l.Most
		}
		for _, of := range []string{
			"connections", "connections from one address", "urgent calls", "other calls", "watches", "waiting acquires",
			"waiting acquires for one name", "bytes of a Put", "bytes of any other request", "names", "bytes of data", "bytes for the log",
			"connections before their handshake", "calls of List", "calls of Get", "renewals in batches", "snapshot downloads",
		} {
			if limits[of] == 0 {
				t.Errorf("no limit of %s in %v", of, limits)
			}
		}
	})
}
