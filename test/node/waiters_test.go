package raftlease

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/lease"
)

// Every node tells who waits, wherever they do, also after a change of leader.
func TestNode_Waiters(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		acquire(t, c.leader(), "job", "holder")
		told := func(want ...string) {
			t.Helper()
			for id, n := range c.nodes {
				c.eventually(fmt.Sprintf("%s tells that %v wait", id, want), func() bool {
					waiting, err := n.Waiters(testContext(t), "job")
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
		_, leave := inLine(t, c.follower(), "y")
		inLine(t, c.leader(), "z")
		told("y", "z")
		if _, err := c.leader().Transfer(testContext(t), ""); err != nil {
			t.Fatal(err)
		}
		told("y", "z")
		leave()
		told("z")
		if _, err := c.leader().Waiters(testContext(t), ""); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("without a name: %v, want %v", err, lease.ErrInvalid)
		}
	})
}
