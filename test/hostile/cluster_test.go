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

// waitTimeout limits the wait for an expected event, on a machine of any speed.
var waitTimeout = 60 * time.Second

// cluster is three processes of the raftlease command.
type cluster struct {
	t           testing.TB
	cl          *client.Client
	nodes       map[string]*node
	id          string // the cluster ID
	credentials clusterCredentials
	addrs       []string // of the nodes
	holders     *holders
}

// node is one member.
type node struct {
	id, addr, serverID string
	cmd                *exec.Cmd
	log                bytes.Buffer // read it only after the process has exited
	done               chan struct{}
}

// startCluster starts a cluster and waits until it serves. Its nodes get these credentials and extra flags.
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
	c.cl, err = p.open(c.addrs...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.cl.Close() })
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
	n.cmd = exec.Command(program, append([]string{"node", "--id", n.id, "--dir", filepath.Join(c.t.TempDir(), n.id), "--listen", n.addr,
		"--cluster", "founders:" + strings.Join(c.addrs, ",")}, flags...)...)
	if *full && c.nodes[n.id] == nil { // ten more nodes on this machine delay even a bystander's renewals
		n.cmd = exec.Command("nice", append([]string{"-n", "19"}, n.cmd.Args...)...)
	}
	n.cmd.Env, n.cmd.Stderr = append(os.Environ(), p.environment()...), &n.log
	must(c.t, n.cmd.Start())
	n.done = make(chan struct{})
	go func() {
		defer close(n.done)
		_ = n.cmd.Wait() // the log shows any failure
	}()
	c.t.Cleanup(func() {
		n.kill()
		if c.t.Failed() && c.nodes[n.id] == n {
			c.t.Logf("log of node %s:\n%s", n.id, tail(n.log.String()))
		}
	})
}

func (n *node) kill() {
	_ = n.cmd.Process.Kill() // it may have exited already
	<-n.done
}

// limitUse returns the current use of the named limit at n, or -1 if n does not report it.
func (c *cluster) limitUse(n *node, of string) int {
	for _, l := range c.status(n).Limits {
		if l.Of == of {
			return l.Used
		}
	}
	return -1
}

func tail(s string) string { return s[max(0, len(s)-8000):] }

// status returns the status of a member, or the zero value if it does not respond.
func (c *cluster) status(n *node) client.Status {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	s, _ := c.cl.Status(ctx, n.addr)
	return s
}

// roles returns the leader, a follower, and the term.
func (c *cluster) roles() (leader, follower *node, term uint64) {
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

// alive reports whether n runs.
func (n *node) alive() bool {
	select {
	case <-n.done:
		return false
	default:
		return true
	}
}

// memory returns the anonymous resident memory of n, in MiB. The kernel can always reclaim file-backed pages.
func (n *node) memory() int {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
	_, after, _ := strings.Cut(string(b), "RssAnon:")
	kB := 0
	_, _ = fmt.Sscan(after, &kB)
	return kB >> 10
}

// memory returns the memory of each member, in MiB.
func (c *cluster) memory() map[string]int {
	m := map[string]int{}
	for id, n := range c.nodes {
		m[id] = n.memory()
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
				highest = max(highest, n.memory())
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
