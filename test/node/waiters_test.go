package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/nodetest"
)

// Every node tells who waits, wherever they do, also after a change of leader.
func TestNode_Waiters(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.Acquire(t, c.Leader(), "job", "holder")
		told := func(want ...string) {
			t.Helper()
			for id, n := range c.Nodes {
				c.Eventually(fmt.Sprintf("%s tells that %v wait", id, want), func() bool {
					waiting, err := n.Waiters(nodetest.Context(t), "job")
					if err != nil {
						t.Fatal(err)
					}
					var owners []string
					for _, w := range waiting {
						if owners = append(owners, w.Owner); w.Waited <= 0 {
							return false // it came at this moment
						}
					}
					slices.Sort(owners) // they come back in any order after an election
					return slices.Equal(owners, want)
				})
			}
		}
		told()
		_, leave := inLine(t, c.Follower(), "y")
		inLine(t, c.Leader(), "z")
		told("y", "z")
		if _, err := c.Leader().Transfer(nodetest.Context(t), ""); err != nil {
			t.Fatal(err)
		}
		told("y", "z")
		leave()
		told("z")
		if _, err := c.Leader().Waiters(nodetest.Context(t), ""); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("without a name: %v, want %v", err, lease.ErrInvalid)
		}
	})
}
