package raftlease

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/transport/memnet"
)

// cut cuts or mends the links between two nodes.
func cut(network *memnet.Network, a, b *Node, cut bool) {
	network.SetLink(a.ID(), b.ID(), memnet.Link{Cut: cut})
	network.SetLink(b.ID(), a.ID(), memnet.Link{Cut: cut})
}

// demote lets the leader append that a server loses its vote, which nobody commits.
func demote(t *testing.T, lead, n *Node) {
	t.Helper()
	basis, err := lead.replica.Committed()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := contextWithTimeout(100 * time.Millisecond)
	defer cancel()
	if err := lead.replica.Demote(ctx, n.members.Self(), basis); err == nil {
		t.Fatal("the change was committed")
	}
	if _, voter := lead.replica.Members().Has(n.members.Self()); voter {
		t.Fatal("the leader did not append the change")
	}
}

// lose ends a node without a word.
func (c *testCluster) lose(network *memnet.Network, n *Node) {
	delete(c.nodes, n.ID())
	network.Crash(n.ID())
	n.Close()
}

// G5: a change of the voters that was never committed keeps nobody from voting. a appends
// that b loses its vote, and nobody hears of it; b leads, and then c is lost.
func TestNode_VotesForWhomItsOwnLogDeniesTheVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		cluster := openOn(t, network, "a", "b", "c")
		a, b := cluster.leader(), cluster.follower()
		var c *Node
		for _, n := range cluster.nodes {
			if n != a && n != b {
				c = n
			}
		}
		cut(network, a, b, true)
		cut(network, a, c, true)
		demote(t, a, b)
		cluster.eventually("b leads", func() bool {
			ctx, cancel := contextWithTimeout(time.Second)
			defer cancel()
			_, _ = c.Transfer(ctx, b.ID())
			return b.replica.Serves()
		})
		g := acquire(t, b, "job", "owner")
		cluster.lose(network, c)
		cluster.eventually("b leads no more", func() bool { return b.replica.Leader() == "" })
		cut(network, a, b, false)
		if r, err := a.Get(testContext(t), "job"); err != nil || r.Token != g.Token {
			t.Errorf("two of three nodes are there, and what was granted is %+v, %v", r, err)
		}
		cluster.closeAll()
	})
}

// G5: a server that is about to lose its vote does not hear of it before a majority has.
// a appends that b loses its vote, c does not hear of it, and a is lost.
func TestNode_LosesItsVoteOnlyByWhatIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		cluster := openOn(t, network, "a", "b", "c")
		a, b := cluster.leader(), cluster.follower()
		for _, n := range cluster.nodes {
			if n != a && n != b {
				cut(network, a, n, true)
			}
		}
		demote(t, a, b)
		if _, voter := b.replica.Members().Has(b.members.Self()); !voter {
			t.Error("b has stored that it has no vote, and nobody else has")
		}
		cluster.lose(network, a)
		acquire(t, b, "job", "owner")
		cluster.closeAll()
	})
}

// closeAll closes all nodes, which a bubble needs.
func (c *testCluster) closeAll() {
	c.t.Helper()
	for _, n := range c.nodes {
		c.close(n)
	}
}
