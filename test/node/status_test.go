package raftlease

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// missing returns the ids of the members that n does not hear.
func missing(n *Node) []string {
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
	inCluster(t, func(t *testing.T, c *testCluster) {
		all := func(what string, want ...string) {
			t.Helper()
			for _, n := range c.nodes {
				c.eventually("node "+n.ID()+" knows "+what, func() bool { return slices.Equal(missing(n), want) })
			}
		}
		gone := c.follower()
		c.close(gone)
		all("who is missing", gone.ID())
		c.start(gone.ID())
		all("that nobody is missing", []string{}...)

		for _, n := range maps.Clone(c.nodes) {
			c.close(n)
		}
		early := c.start("b")
		all("who is missing", "a", "c")
		s := early.Status()
		if s.State != stateWaiting || s.Cluster == "" || s.Leader != "" || !strings.Contains(s.Waiting, c.peers["a"]) || !strings.Contains(s.Waiting, c.peers["c"]) {
			t.Errorf("a node that waits for the others says %+v", s)
		}
		c.start("a")
		all("who is missing", "c")
	})
}

func TestStatus_ShowsTheLimits(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		most := map[string]int{}
		for _, l := range c.leader().Status().Limits {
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
