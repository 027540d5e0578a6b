package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/test/nodetest"
	"github.com/raftlease/raftlease/transport/memnet"
)

// cut cuts or mends the links between two nodes.
func cut(network *memnet.Network, a, b *raftlease.Node, cut bool) {
	network.SetLink(a.ID(), b.ID(), memnet.Link{Cut: cut})
	network.SetLink(b.ID(), a.ID(), memnet.Link{Cut: cut})
}

// demote lets the leader append that a server loses its vote, which nobody commits.
func demote(t *testing.T, lead, n *raftlease.Node) {
	t.Helper()
	basis, err := nodetest.Parts(lead).Replica.Committed()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := nodetest.WithTimeout(100 * time.Millisecond)
	defer cancel()
	if err := nodetest.Parts(lead).Replica.Demote(ctx, nodetest.Parts(n).Members.Self(), basis); err == nil {
		t.Fatal("the change was committed")
	}
	if _, voter := nodetest.Parts(lead).Replica.Members().Has(nodetest.Parts(n).Members.Self()); voter {
		t.Fatal("the leader did not append the change")
	}
}

// G5: a change of the voters that was never committed keeps nobody from voting. a appends
// that b loses its vote, and nobody hears of it; b leads, and then c is lost.
func TestNode_VotesForWhomItsOwnLogDeniesTheVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		cluster := nodetest.OpenOn(t, network, "a", "b", "c")
		a, b := cluster.Leader(), cluster.Follower()
		var c *raftlease.Node
		for _, n := range cluster.Nodes {
			if n != a && n != b {
				c = n
			}
		}
		cut(network, a, b, true)
		cut(network, a, c, true)
		demote(t, a, b)
		cluster.Eventually("b leads", func() bool {
			ctx, cancel := nodetest.WithTimeout(time.Second)
			defer cancel()
			_, _ = c.Transfer(ctx, b.ID())
			return nodetest.Parts(b).Replica.Serves()
		})
		g := nodetest.Acquire(t, b, "job", "owner")
		cluster.Lose(network, c)
		cluster.Eventually("b leads no more", func() bool { return nodetest.Parts(b).Replica.Leader() == "" })
		cut(network, a, b, false)
		if r, err := a.Get(nodetest.Context(t), "job"); err != nil || r.Token != g.Token {
			t.Errorf("two of three nodes are there, and what was granted is %+v, %v", r, err)
		}
		cluster.CloseAll()
	})
}

// G5: a server that is about to lose its vote does not hear of it before a majority has.
// a appends that b loses its vote, c does not hear of it, and a is lost.
func TestNode_LosesItsVoteOnlyByWhatIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		cluster := nodetest.OpenOn(t, network, "a", "b", "c")
		a, b := cluster.Leader(), cluster.Follower()
		for _, n := range cluster.Nodes {
			if n != a && n != b {
				cut(network, a, n, true)
			}
		}
		demote(t, a, b)
		if _, voter := nodetest.Parts(b).Replica.Members().Has(nodetest.Parts(b).Members.Self()); !voter {
			t.Error("b has stored that it has no vote, and nobody else has")
		}
		cluster.Lose(network, a)
		nodetest.Acquire(t, b, "job", "owner")
		cluster.CloseAll()
	})
}
