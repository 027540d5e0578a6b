package node

import (
	"slices"
	"testing"

	"github.com/raftlease/raftlease/internal/node/monitor"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// The status page and each scrape of the command read these leases, so their cost must not follow the number of locks.
func TestJobLeases_LeaveOutAllOtherLeases(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		c.Ready()
		want := []string{"orders", "orders/.job", "orders/shard/0", "orders/shard/0/.job", "report/.job"}
		for _, name := range append([]string{"lock", "orders/pay/1", "orders-2", "reports"}, want...) {
			nodetest.Acquire(t, n, name, "owner")
		}
		var got []string
		for _, l := range monitor.Of(n).JobLeases() {
			got = append(got, l.Name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
