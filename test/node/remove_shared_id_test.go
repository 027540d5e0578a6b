package node

import (
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// A machine that removes a dead one with the same host name must not remove itself.
func TestRemoveMember_SharedIDSparesTheCaller(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		startWithSharedID(c, "a", "b", "c")
		startWithSharedID(c, "d")
		crashHost(c, "d")
		time.Sleep(15 * time.Second)
		caller := c.Nodes["a"]
		err := caller.RemoveMember(nodetest.Context(t), sharedID)
		time.Sleep(15 * time.Second)
		if !errors.Is(err, lease.ErrInvalid) || caller.Err() != nil {
			t.Errorf("got %v, and the caller has the error %v; want a refusal", err, caller.Err())
		}
	})
}
