package node

import (
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
)

// reopen closes a node, and opens it again with the same data directory.
func reopen(t testing.TB, n *raftlease.Node) *raftlease.Node {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	next, err := raftlease.Open(nodetest.Config(n))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { next.Close() })
	if err := next.Ready(nodetest.Context(t)); err != nil {
		t.Fatal(err)
	}
	return next
}

func TestNode_ContractAlone(t *testing.T) {
	leasetest.Suite{
		Open:   func(t testing.TB) lease.Store { return nodetest.OpenOne(t, lease.Limits{}) },
		Reopen: func(t testing.TB, s lease.Store) lease.Store { return reopen(t, s.(*raftlease.Node)) },
		Closes: true,
	}.Run(t)
}

// Runs the store contract suite on a client of a real node. The node restarts during the suite.
func TestClient_ContractOnANode(t *testing.T) {
	var nodes sync.Map // maps each client to its node
	dial := func(t testing.TB, n *raftlease.Node) lease.Store {
		c, err := client.Dial(n.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		nodes.Store(c, n)
		return c
	}
	leasetest.Suite{
		Open: func(t testing.TB) lease.Store { return dial(t, nodetest.OpenOne(t, lease.Limits{})) },
		Reopen: func(t testing.TB, s lease.Store) lease.Store {
			n, _ := nodes.Load(s)
			return dial(t, reopen(t, n.(*raftlease.Node)))
		},
		Closes: true,
	}.Run(t)
}

func TestNode_ContractOnThree(t *testing.T) {
	t.Parallel()
	c := nodetest.OpenCluster(t, "a", "b", "c")
	leasetest.Suite{
		Open: func(testing.TB) lease.Store { return c.Nodes["a"] },
		Others: func(testing.TB, lease.Store) []lease.Store {
			return []lease.Store{c.Nodes["b"], c.Nodes["c"]}
		},
	}.Run(t)
}

func TestNode_GrantsALease(t *testing.T) {
	n := nodetest.OpenOne(t, lease.Limits{})
	g, err := n.Acquire(nodetest.Context(t), "report", n.Owner(), 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v", g)
}

// G2: a node that has lost its only disk forms a new cluster, whose tokens are larger than those of the old one.
func TestNode_TokensRiseAfterAllDisksWereLost(t *testing.T) {
	first := nodetest.Acquire(t, nodetest.OpenOne(t, lease.Limits{}), "job", "owner")
	if second := nodetest.Acquire(t, nodetest.OpenOne(t, lease.Limits{}), "job", "owner"); second.Token <= first.Token {
		t.Errorf("token %d after %d", second.Token, first.Token)
	}
}
