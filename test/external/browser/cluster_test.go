package browser

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/loopback"
)

// ttl is the TTL of the test's leases.
const ttl = 4 * time.Second

// cluster is three node processes that can be killed, together with the holders of their leases.
type cluster struct {
	testing.TB
	dir, binaryPath, founders string
	listenAddrs, pageAddrs    map[string]string // by node
	nodes                     map[string]*exec.Cmd
	client                    *client.Client
	crashByOwner              map[string]context.CancelFunc // by owner; calling the function simulates a crash of that owner
	renewedLeases             sync.Map                      // the names of leases that have been renewed
	holders                   sync.WaitGroup
}

func startCluster(t testing.TB, ids ...string) *cluster {
	t.Helper()
	c := &cluster{
		TB: t, dir: t.TempDir(), listenAddrs: map[string]string{}, pageAddrs: map[string]string{}, nodes: map[string]*exec.Cmd{},
		crashByOwner: map[string]context.CancelFunc{},
	}
	c.binaryPath = filepath.Join(c.dir, "raftlease")
	build := exec.Command("go", "build", "-o", c.binaryPath, ".")
	build.Dir = "../../../cmd/raftlease"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the command: %v\n%s", err, out)
	}
	var all []string
	for _, id := range ids {
		c.listenAddrs[id], c.pageAddrs[id] = loopback.Addr(t), loopback.Addr(t)
		all = append(all, c.listenAddrs[id])
	}
	c.founders = "founders:" + strings.Join(all, ",")
	t.Cleanup(func() {
		for id := range c.nodes {
			c.kill(id)
		}
	})
	for _, id := range ids {
		c.start(id)
	}
	var err error
	c.client, err = client.Dial(all...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, crash := range c.crashByOwner {
			crash()
		}
		c.holders.Wait()
		c.client.Close()
	})
	for _, id := range ids {
		c.awaitReady(id)
	}
	return c
}

func (c *cluster) start(id string) {
	c.Helper()
	cmd := exec.Command(c.binaryPath, "node", "--id", id, "--dir", filepath.Join(c.dir, id), "--listen", c.listenAddrs[id], "--http", c.pageAddrs[id],
		"--cluster", c.founders, "--log-level", "error")
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		c.Fatal(err)
	}
	c.nodes[id] = cmd
}

// kill crashes a node.
func (c *cluster) kill(id string) {
	_ = c.nodes[id].Process.Kill()
	_ = c.nodes[id].Wait() // reports the kill
	delete(c.nodes, id)
}

// awaitReady waits until the node's readiness probe succeeds.
func (c *cluster) awaitReady(id string) {
	c.Helper()
	timeout := time.After(hangTimeout)
	for {
		if res, err := http.Get("http://" + c.pageAddrs[id] + "/readyz"); err == nil {
			res.Body.Close()
			if res.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-timeout:
			c.Fatalf("node %s is not ready after %v", id, hangTimeout)
		}
	}
}

func (c *cluster) leader() string {
	c.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	s, err := c.client.Status(ctx, "")
	if err != nil {
		c.Fatal(err)
	}
	return s.Leader
}

// startHolder starts an owner that competes for a lease until the owner crashes. When a handover is requested,
// it releases the lease and waits for it again. startHolder does not block.
func (c *cluster) startHolder(name, owner string) {
	ctx, crash := context.WithCancel(context.Background())
	before := c.crashByOwner[owner]
	c.crashByOwner[owner] = func() {
		if before != nil {
			before()
		}
		crash()
	}
	c.holders.Go(func() {
		for ctx.Err() == nil {
			g, err := c.client.AcquireWait(ctx, name, owner, ttl)
			for err == nil && g.Wanted() == "" {
				select {
				case <-time.After(ttl / 4):
				case <-ctx.Done():
					return
				}
				var next lease.Grant
				next, err = c.client.Renew(ctx, g, ttl)
				if err == nil {
					g = next
					c.renewedLeases.Store(name, true)
				} else if !errors.Is(err, lease.ErrLost) {
					err = nil // retry
				}
			}
			if err == nil {
				_ = c.client.Release(ctx, g) // if this fails, the lease expires
			}
		}
	})
}

// crashHoldersOn stops all owners on the host without releasing their leases.
func (c *cluster) crashHoldersOn(host string) {
	for owner, crash := range c.crashByOwner {
		if strings.HasPrefix(owner, host+"/") {
			crash()
		}
	}
}

// awaitGrant waits until the lease is held.
func (c *cluster) awaitGrant(name string) {
	c.Helper()
	timeout := time.After(hangTimeout)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
		_, err := c.client.Get(ctx, name)
		cancel()
		if err == nil {
			return
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-timeout:
			c.Fatalf("nobody has %s after %v: %v", name, hangTimeout, err)
		}
	}
}

// awaitRenewal waits until a holder has renewed the lease.
func (c *cluster) awaitRenewal(name string) {
	c.Helper()
	timeout := time.After(hangTimeout)
	for {
		if _, ok := c.renewedLeases.Load(name); ok {
			return
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-timeout:
			c.Fatalf("nobody has renewed %s after %v", name, hangTimeout)
		}
	}
}

// handOver hands the lease over to a waiter on the host, and returns when that waiter holds it.
func (c *cluster) handOver(name, host string) {
	c.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	for owner := range c.crashByOwner {
		if strings.HasPrefix(owner, host+"/") {
			if _, err := c.client.Handover(ctx, name, owner); err == nil {
				return
			} else if !errors.Is(err, lease.ErrInvalid) {
				c.Fatal(err)
			}
		}
	}
	c.Fatalf("nobody of %s waits for %s", host, name)
}
