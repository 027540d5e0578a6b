//go:build unix

package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// whileCut cuts these paths, runs f, waits for a random time and restores them.
func (c *chaos) whileCut(paths []netPath, f func()) {
	c.links.setCut(true, paths...)
	f()
	c.wait(c.randomDuration(chaosTTL/4, 2*chaosTTL))
	c.links.setCut(false, paths...)
}

// cutOff isolates a node. The other nodes must keep granting, and the isolated one must grant nothing (G3).
func (c *chaos) cutOff(id string) {
	to, from := c.links.toAndFrom(id)
	c.whileCut(append(to, from...), func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if g, err := c.clientOf(id).Acquire(ctx, fmt.Sprint("cut off ", c.rng.Uint64()), "the test", chaosTTL); err == nil {
			c.t.Errorf("G3: the isolated node %q granted %+v", id, g)
		}
		c.requireGrant("")
	})
}

// cutOneWay cuts either all incoming or all outgoing traffic of a node.
func (c *chaos) cutOneWay(id string) {
	to, from := c.links.toAndFrom(id)
	if c.rng.IntN(2) == 0 {
		to = from
	}
	c.whileCut(to, func() { c.requireGrant("") })
}

// cutOnePath cuts one direction of one link.
func (c *chaos) cutOnePath(id string) {
	to, from := c.links.toAndFrom(id)
	paths := append(to, from...)
	c.whileCut(paths[c.rng.IntN(len(paths)):][:1], func() { c.requireGrant("") })
}

// flapLinks cuts and restores the links of a node several times a second.
func (c *chaos) flapLinks(id string) {
	to, from := c.links.toAndFrom(id)
	paths := append(to, from...)
	for end := time.Now().Add(c.randomDuration(chaosTTL/2, 2*chaosTTL)); time.Now().Before(end); {
		some := slices.DeleteFunc(slices.Clone(paths), func(netPath) bool { return c.rng.IntN(2) == 0 })
		c.links.setCut(true, some...)
		c.wait(c.randomDuration(0, 300*time.Millisecond))
		c.links.setCut(false, some...)
		c.wait(c.randomDuration(0, 150*time.Millisecond))
	}
}

// slowDownLinks delays a node's incoming traffic, its outgoing traffic or both.
func (c *chaos) slowDownLinks(id string) {
	to, from := c.links.toAndFrom(id)
	paths := [][]netPath{to, from, append(to, from...)}[c.rng.IntN(3)]
	for _, w := range paths {
		c.links.setDelay(c.randomDuration(50*time.Millisecond, 1500*time.Millisecond), w)
	}
	c.wait(c.randomDuration(chaosTTL/2, 2*chaosTTL))
	c.links.setDelay(0, paths...)
}

// G1, G3, cases 1 and 4: whichever direction of the leader's links is cut, a holder that can reach the majority
// through another node keeps its lease, and the other nodes keep granting.
func TestProcesses_LeaderIsCutOff(t *testing.T) {
	t.Parallel()
	both := func(to, from []netPath) []netPath { return append(to, from...) }
	for _, cut := range []struct {
		what  string
		ways  func(to, from []netPath) []netPath
		links func(testing.TB, ...string) *links
	}{
		{"both ways", both, newLinks},
		{"incoming", func(to, _ []netPath) []netPath { return to }, newLinks},
		{"outgoing", func(_, from []netPath) []netPath { return from }, newLinks},
		{"one of its links", func(to, from []netPath) []netPath { return []netPath{to[0], from[0]} }, newLinks},
		{"both ways, on loopback", both, func(t testing.TB, ids ...string) *links { return newLinksOn(t, nil, ids...) }},
	} {
		t.Run(cut.what, func(t *testing.T) {
			t.Parallel()
			l := cut.links(t, "a", "b", "c")
			checkLeasesSurviveCut(t, l, cut.ways(l.toAndFrom("a")))
		})
	}
}

// checkLeasesSurviveCut makes node a the leader, cuts these paths, and restores them.
func checkLeasesSurviveCut(t *testing.T, l *links, paths []netPath) {
	c := startClusterOn(t, l, l.addrs, nil)
	makeLeader(t, c.client(), "a")
	others, old := c.client("b", "c"), c.client("a")
	renewals := startRenewing(t, others, 15*time.Second, "kept 1", "kept 2")
	c.eventually("renewals", func() bool { return renewals.count() > 3 })
	l.setCut(true, paths...)
	var g lease.Grant
	c.eventually("the other nodes grant a lease", func() (ok bool) {
		var err error
		g, err = others.Acquire(testContext(t), "during the cut", "the test", time.Hour)
		return err == nil
	})
	before := renewals.count()
	c.eventually("renewals", func() bool { return renewals.count() > before+5 })
	l.setCut(false, paths...)
	c.eventually("the former leader sees the new grant", func() bool {
		r, err := old.Get(testContext(t), g.Name)
		return err == nil && r.Token == g.Token
	})
	renewals.stop()
	t.Logf("%d renewals, the longest took %v", renewals.renewalCount, renewals.longestRenewal.Round(time.Millisecond))
}
