package browser

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/lease"
)

// ttl is the TTL of the test's leases.
const ttl = 4 * time.Second

var eventually = poll.Every(20*time.Millisecond, hangTimeout)

// cluster is three node processes that can be killed, together with the holders of their leases.
type cluster struct {
	testing.TB
	nodes         *process.Cluster
	pageAddrs     map[string]string // by node
	client        *client.Client
	crashByOwner  map[string]context.CancelFunc // by owner; calling the function simulates a crash of that owner
	renewedLeases sync.Map                      // the names of leases that have been renewed
	holders       sync.WaitGroup
}

// newCluster returns a cluster whose nodes have not started.
func newCluster(t testing.TB, ids ...string) *cluster {
	t.Helper()
	c := &cluster{TB: t, nodes: process.NewCluster(t, commandPath(t), ids...), pageAddrs: map[string]string{}, crashByOwner: map[string]context.CancelFunc{}}
	for _, id := range ids {
		c.pageAddrs[id] = loopback.Addr(t)
	}
	return c
}

func startCluster(t testing.TB, ids ...string) *cluster {
	t.Helper()
	c := newCluster(t, ids...)
	for _, id := range ids {
		c.start(id)
	}
	var err error
	c.client, err = client.Dial(c.nodes.AddrList()...)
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
	c.nodes.Start(id, "--http", c.pageAddrs[id])
}

// awaitReady waits until the node's readiness probe succeeds.
func (c *cluster) awaitReady(id string) {
	c.Helper()
	eventually(c, "node "+id+" is ready", func() bool {
		res, err := http.Get("http://" + c.pageAddrs[id] + "/readyz")
		if err != nil {
			return false
		}
		res.Body.Close()
		return res.StatusCode == http.StatusOK
	})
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
	var err error
	eventually(c, name+" is held", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
		defer cancel()
		_, err = c.client.Get(ctx, name)
		return err == nil
	}, func() { c.Log(err) })
}

// awaitRenewal waits until a holder has renewed the lease.
func (c *cluster) awaitRenewal(name string) {
	c.Helper()
	eventually(c, name+" is renewed", func() bool {
		_, ok := c.renewedLeases.Load(name)
		return ok
	})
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
