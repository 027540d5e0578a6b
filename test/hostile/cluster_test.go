package hostile

import (
	"bytes"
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
	"github.com/raftlease/raftlease/test/loopback"
)

// waitTimeout limits the wait for an expected event. It is long enough for a slow machine.
var waitTimeout = 60 * time.Second

// cluster is a cluster of three nodes, each running as a process of the raftlease command.
type cluster struct {
	t           testing.TB
	client      *client.Client
	nodes       map[string]*node
	id          string // the cluster ID
	credentials clusterCredentials
	addrs       []string // the nodes' addresses
	holders     *holderStats
}

// node is the process of one cluster member.
type node struct {
	id, addr, serverID string
	cmd                *exec.Cmd
	log                bytes.Buffer // read it only after the process has exited
	done               chan struct{}
}

// startCluster starts three nodes with the credentials p and the extra flags, and waits until all know the leader.
func startCluster(t testing.TB, p credentials, flags ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, nodes: map[string]*node{}}
	for _, id := range []string{"a", "b", "c"} {
		n := &node{id: id, addr: loopback.Addr(t)}
		c.nodes[id], c.addrs = n, append(c.addrs, n.addr)
	}
	for _, n := range c.nodes {
		c.startNode(n, p, flags...)
	}
	var err error
	c.client, err = p.open(c.addrs...)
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

// startNode starts the process of n, which is killed at the end of the test.
func (c *cluster) startNode(n *node, p credentials, flags ...string) {
	n.cmd = exec.Command(programPath, append([]string{"node", "--id", n.id, "--dir", filepath.Join(c.t.TempDir(), n.id), "--listen", n.addr,
		"--cluster", "founders:" + strings.Join(c.addrs, ",")}, flags...)...)
	if *fullSize && c.nodes[n.id] == nil { // extra nodes run at low priority, or their CPU use would delay the renewals
		n.cmd = exec.Command("nice", append([]string{"-n", "19"}, n.cmd.Args...)...)
	}
	n.cmd.Env, n.cmd.Stderr = append(os.Environ(), p.environment()...), &n.log
	must(c.t, n.cmd.Start())
	n.done = make(chan struct{})
	go func() {
		defer close(n.done)
		_ = n.cmd.Wait() // the node's log shows any failure
	}()
	c.t.Cleanup(func() {
		n.kill()
		if c.t.Failed() && c.nodes[n.id] == n {
			c.t.Logf("log of node %s:\n%s", n.id, logTail(n.log.String()))
		}
	})
}

func (n *node) kill() {
	_ = n.cmd.Process.Kill() // it may have exited already
	<-n.done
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

func logTail(s string) string { return s[max(0, len(s)-8000):] }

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

// alive reports whether the process of n is still running.
func (n *node) alive() bool {
	select {
	case <-n.done:
		return false
	default:
		return true
	}
}

// memoryMiB returns the anonymous resident memory of n. It excludes file-backed pages, which the kernel can always
// reclaim.
func (n *node) memoryMiB() int {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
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
	for began := time.Now(); !ok(); {
		if time.Since(began) > waitTimeout {
			c.t.Fatalf("waited %v and it did not happen: %s", waitTimeout, what)
		}
		<-time.After(20 * time.Millisecond)
	}
}
