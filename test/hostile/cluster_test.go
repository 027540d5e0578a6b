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
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/test/loopback"
)

// patience bounds the wait for what must happen, on a machine of any speed.
var patience = 60 * time.Second

// cluster is three runs of the program that users run.
type cluster struct {
	t       testing.TB
	cl      *client.Client
	nodes   map[string]*node
	id      string // of the cluster, as every member tells
	secret  string // of its nodes; "" for none
	holders *holders
}

// node is one member.
type node struct {
	id, addr, disk string
	cmd            *exec.Cmd
	log            bytes.Buffer // to be read when it has ended
	done           chan struct{}
}

// start starts a cluster and waits until it serves. Its nodes have a secret, if any, and flags
// besides their own.
func start(t testing.TB, program, secret string, flags ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, nodes: map[string]*node{}, secret: secret}
	var addrs []string
	for _, id := range []string{"a", "b", "c"} {
		n := &node{id: id, addr: loopback.Addr(t), done: make(chan struct{})}
		c.nodes[id], addrs = n, append(addrs, n.addr)
	}
	dir := t.TempDir()
	for id, n := range c.nodes {
		n.cmd = exec.Command(program, append([]string{"node", "--id", id, "--dir", filepath.Join(dir, id), "--listen", n.addr,
			"--cluster", "founders:" + strings.Join(addrs, ",")}, flags...)...)
		n.cmd.Env = append(os.Environ(), "RAFTLEASE_SECRET="+secret)
		n.cmd.Stderr = &n.log
		if err := n.cmd.Start(); err != nil {
			t.Fatal(err)
		}
		go func() {
			defer close(n.done)
			_ = n.cmd.Wait() // its log tells
		}()
		t.Cleanup(func() {
			_ = n.cmd.Process.Kill()
			<-n.done
			if t.Failed() {
				t.Logf("log of node %s:\n%s", id, tail(n.log.String()))
			}
		})
	}
	var err error
	if c.cl, err = client.Open(client.Config{Addrs: addrs, Secret: secret}); err != nil {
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
		c.nodes[m.ID].disk = m.Server
	}
	return c
}

func tail(s string) string { return s[max(0, len(s)-8000):] }

// status is what a member knows; zero when it does not answer.
func (c *cluster) status(n *node) client.Status {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	s, _ := c.cl.Status(ctx, n.addr)
	return s
}

// roles returns the leader, a follower, and the term.
func (c *cluster) roles() (leader, follower *node, term uint64) {
	c.t.Helper()
	c.eventually("the leader answers", func() bool {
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

// memory is what n has in memory of its own, in MiB: pages of its files can always go.
func (n *node) memory() int {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
	_, after, _ := strings.Cut(string(b), "RssAnon:")
	kB := 0
	_, _ = fmt.Sscan(after, &kB)
	return kB >> 10
}

// memory is that of all members.
func (c *cluster) memory() map[string]int {
	m := map[string]int{}
	for id, n := range c.nodes {
		m[id] = n.memory()
	}
	return m
}

func (c *cluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); {
		if time.Since(began) > patience {
			c.t.Fatalf("waited %v and it did not happen: %s", patience, what)
		}
		<-time.After(20 * time.Millisecond)
	}
}
