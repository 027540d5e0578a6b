package overload

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// waitTimeout limits the wait for an expected event. It is long enough for a slow machine.
const waitTimeout = 60 * time.Second

// cluster is a cluster of three nodes, each running as a process of the raftlease command.
type cluster struct {
	t           testing.TB
	client      *client.Client
	nodes       map[string]*node
	id          string // the cluster ID
	credentials clusterCredentials
	processes   *process.Cluster
	holders     *holderStats
}

// node is the process of one cluster member.
type node struct {
	*process.Process
	id, addr, serverID string
}

// startCluster starts three nodes with the credentials p and the extra flags, and waits until all know the leader.
func startCluster(t testing.TB, p credentials, flags ...string) *cluster {
	t.Helper()
	ids := []string{"a", "b", "c"}
	c := &cluster{t: t, nodes: map[string]*node{}, processes: process.NewCluster(t, programPath, ids...)}
	c.processes.Env = p.environment()
	for _, id := range ids {
		c.nodes[id] = &node{Process: c.processes.Start(id, flags...), id: id, addr: c.processes.Addrs[id]}
	}
	var err error
	c.client, err = p.open(c.processes.AddrList()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.client.Close() })
	c.eventually("all members know a leader", func() bool {
		for _, n := range c.nodes {
			if s := c.status(n); s.Leader == "" || len(s.Members) != 3 {
				return false
			}
		}
		return true
	})
	s := c.status(c.nodes["a"])
	c.id = s.Cluster
	for _, m := range s.Members {
		c.nodes[m.ID].serverID = m.Server
	}
	return c
}

// startExtraNode starts a node that is not a founder, with an empty data directory.
func (c *cluster) startExtraNode(id string) *node {
	c.t.Helper()
	addr := loopback.Addr(c.t)
	cmd := c.processes.NodeCommand(id, "--dir", filepath.Join(c.t.TempDir(), id), "--listen", addr)
	if *fullSize { // extra nodes run at low priority, or their CPU use would delay the renewals
		nice := exec.Command("nice", append([]string{"-n", "19"}, cmd.Args...)...)
		nice.Env = cmd.Env
		cmd = nice
	}
	return &node{Process: process.Start(c.t, cmd), id: id, addr: addr}
}

// limitUsage returns how much of the named resource limit n currently uses, or -1 if n does not report that limit.
func (c *cluster) limitUsage(n *node, of string) int {
	for _, l := range c.status(n).Limits {
		if l.Of == of {
			return l.Used
		}
	}
	return -1
}

// status returns the status of a member, or the zero value if it does not respond.
func (c *cluster) status(n *node) client.Status {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	s, _ := c.client.Status(ctx, n.addr)
	return s
}

// leaderAndFollower waits until there is a leader, and returns it, one of the followers, and the term.
func (c *cluster) leaderAndFollower() (leader, follower *node, term uint64) {
	c.t.Helper()
	c.eventually("the leader responds", func() bool {
		for _, id := range slices.Sorted(maps.Keys(c.nodes)) {
			if s := c.status(c.nodes[id]); s.Leader == id {
				leader, term = c.nodes[id], s.Term
			} else {
				follower = c.nodes[id]
			}
		}
		return leader != nil && follower != nil
	})
	return leader, follower, term
}

// memoryMiB returns the anonymous resident memory of n. It excludes file-backed pages, which the kernel can always
// reclaim.
func (n *node) memoryMiB() int {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	_, after, _ := strings.Cut(string(b), "RssAnon:")
	kB := 0
	_, _ = fmt.Sscan(after, &kB)
	return kB >> 10
}

// memoryMiB returns the memory of each member, in MiB.
func (c *cluster) memoryMiB() map[string]int {
	m := map[string]int{}
	for id, n := range c.nodes {
		m[id] = n.memoryMiB()
	}
	return m
}

// watchMemory samples the memory of all members. peak stops the sampling, and returns the highest value in MiB.
func (c *cluster) watchMemory() (peak func() int) {
	stop, result := make(chan struct{}), make(chan int)
	go func() {
		highest := 0
		for tick := time.Tick(50 * time.Millisecond); ; {
			for _, n := range c.nodes {
				highest = max(highest, n.memoryMiB())
			}
			select {
			case <-tick:
			case <-stop:
				result <- highest
				return
			}
		}
	}()
	return sync.OnceValue(func() int {
		close(stop)
		return <-result
	})
}

func (c *cluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	poll.Every(20*time.Millisecond, waitTimeout)(c.t, what, ok)
}
