package node

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// The members' idle connections must not keep a node waiting as those of clients do, which may still read a response.
func TestClose_DoesNotWaitForProbes(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		leader, began := c.Leader(), time.Now()
		c.Close(leader)
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("Close took %v, want at most 200ms", took)
		}
	})
}
