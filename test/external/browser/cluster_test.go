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
	dir, command, founders string
	listen, pages          map[string]string // by node
	nodes                  map[string]*exec.Cmd
	client                 *client.Client
	owners                 map[string]context.CancelFunc // each function makes its owner crash
	renewed                sync.Map                      // the names of leases that have been renewed
	working                sync.WaitGroup
}

func startCluster(t testing.TB, ids ...string) *cluster {
	t.Helper()
	c := &cluster{
		TB: t, dir: t.TempDir(), listen: map[string]string{}, pages: map[string]string{}, nodes: map[string]*exec.Cmd{},
		owners: map[string]context.CancelFunc{},
	}
	c.command = filepath.Join(c.dir, "raftlease")
	build := exec.Command("go", "build", "-o", c.command, ".")
	build.Dir = "../../../cmd/raftlease"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the command: %v\n%s", err, out)
	}
	var all []string
	for _, id := range ids {
		c.listen[id], c.pages[id] = loopback.Addr(t), loopback.Addr(t)
		all = append(all, c.listen[id])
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
		for _, crash := range c.owners {
			crash()
		}
		c.working.Wait()
		c.client.Close()
	})
	for _, id := range ids {
		c.awaitReady(id)
	}
	return c
}

func (c *cluster) start(id string) {
	c.Helper()
	cmd := exec.Command(c.command, "node", "--id", id, "--dir", filepath.Join(c.dir, id), "--listen", c.listen[id], "--http", c.pages[id],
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

// awaitReady waits until a node serves.
func (c *cluster) awaitReady(id string) {
	c.Helper()
	timeout := time.After(hangTimeout)
	for {
		if res, err := http.Get("http://" + c.pages[id] + "/readyz"); err == nil {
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
	before := c.owners[owner]
	c.owners[owner] = func() {
		if before != nil {
			before()
		}
		crash()
	}
	c.working.Go(func() {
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
					c.renewed.Store(name, true)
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

// crash stops all owners on the host without releasing their leases.
func (c *cluster) crash(host string) {
	for owner, crash := range c.owners {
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
		if _, ok := c.renewed.Load(name); ok {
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
	for owner := range c.owners {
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
