package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// restartNodes stops the named nodes together, starts them again, and returns what they log about earlier grants.
func restartNodes(c *nodetest.Cluster, ids ...string) (lines []string) {
	log := &logBuffer{}
	c.Log = hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Info})
	for _, id := range ids {
		c.Close(c.Nodes[id])
	}
	for _, id := range ids {
		c.Start(id)
	}
	c.Ready()
	time.Sleep(time.Second)
	for _, line := range log.takeLines() {
		if strings.Contains(line, "from before the restart") {
			lines = append(lines, line)
		}
	}
	return lines
}

// Rule 2: a grant that was not released keeps its lease for one TTL after a restart. One line explains that wait.
func TestRestart_ExplainsTheWaitForEarlierGrants(t *testing.T) {
	for _, ids := range [][]string{{"a"}, nodetest.ABC} {
		nodetest.InMemory(t, ids, func(t *testing.T, c *nodetest.Cluster) {
			for _, id := range ids {
				c.Start(id)
			}
			c.Ready()
			g := nodetest.Acquire(t, c.Leader(), "poller", "dead")
			if err := c.Leader().Put(t.Context(), g, []byte("checkpoint")); err != nil {
				t.Fatal(err)
			}
			const want = "leases=1 longest=poller owner=dead ttl=10s"
			if lines := restartNodes(c, ids...); len(lines) != 1 || !strings.Contains(lines[0], want) {
				t.Errorf("nodes %v log %q, want one line with %q", ids, lines, want)
			}
			if _, err := c.Leader().Acquire(t.Context(), "poller", "next", nodetest.TTL); !errors.Is(err, lease.ErrHeld) {
				t.Errorf("nodes %v: the next holder got the error %v, want ErrHeld", ids, err)
			}
			time.Sleep(nodetest.TTL)
			if lines := restartNodes(c, ids...); len(lines) > 0 {
				t.Errorf("nodes %v log %q, although the lease has only data", ids, lines)
			}
		})
	}
}

func TestRestart_RollingIsSilentAboutGrants(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		if _, err := c.Leader().Acquire(t.Context(), "poller", "alive", time.Hour); err != nil {
			t.Fatal(err)
		}
		for _, id := range nodetest.ABC {
			if lines := restartNodes(c, id); len(lines) > 0 {
				t.Errorf("node %s logs %q", id, lines)
			}
		}
	})
}
