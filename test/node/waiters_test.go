package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// Every node lists all waiters, including those that wait through another node, and also after a leader change.
func TestNode_Waiters(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.Acquire(t, c.Leader(), "job", "holder")
		wantWaiters := func(want ...string) {
			t.Helper()
			for id, n := range c.Nodes {
				c.Eventually(fmt.Sprintf("%s lists the waiters %v", id, want), func() bool {
					waiting, err := n.Waiters(nodetest.Context(t), "job")
					if err != nil {
						t.Fatal(err)
					}
					var owners []string
					for _, w := range waiting {
						owners = append(owners, w.Owner)
						if w.Waited <= 0 {
							return false // the waiter has only just arrived
						}
					}
					slices.Sort(owners) // after an election, the waiters queue again in any order
					return slices.Equal(owners, want)
				})
			}
		}
		wantWaiters()
		_, leave := startWaiter(t, c.Follower(), "y")
		startWaiter(t, c.Leader(), "z")
		wantWaiters("y", "z")
		if _, err := c.Leader().Transfer(nodetest.Context(t), ""); err != nil {
			t.Fatal(err)
		}
		wantWaiters("y", "z")
		leave()
		wantWaiters("z")
		if _, err := c.Leader().Waiters(nodetest.Context(t), ""); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("without a name: %v, want %v", err, lease.ErrInvalid)
		}
	})
}
