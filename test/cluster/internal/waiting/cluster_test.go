package waiting

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/cluster/internal/scenario"
)

const clientHost = "client"

// distantCluster is a cluster whose messages and writes take time. Its first node leads.
type distantCluster struct {
	*testing.T
	nodes   []*raftlease.Node
	network *memnet.Network
	logger  *slog.Logger
}

// withCluster calls f in virtual time, with a cluster in which each message and each write takes the given time.
func withCluster(t *testing.T, message, write time.Duration, f func(*distantCluster)) {
	withLoggingCluster(t, message, write, newLogger(), f)
}

// withLoggingCluster is withCluster with the logger of the nodes and of their clients.
func withLoggingCluster(t *testing.T, message, write time.Duration, logger *slog.Logger, f func(*distantCluster)) {
	synctest.Test(t, func(t *testing.T) {
		nodes, network, err := scenario.OpenCluster(t.Context(), replicas, write, logger)
		for _, n := range nodes {
			t.Cleanup(func() { n.Close() })
		}
		if err != nil {
			t.Fatal(err)
		}
		c := &distantCluster{t, nodes, network, logger}
		c.setDelay(message)
		f(c)
		time.Sleep(2 * settleTime)
	})
}

func (c *distantCluster) setDelay(d time.Duration) {
	c.setLinks(memnet.Link{Delay: func() time.Duration { return d }})
}

func (c *distantCluster) setLinks(link memnet.Link) {
	for _, n := range c.nodes {
		c.setLink(n.ID(), clientHost, link)
		for _, other := range c.nodes {
			c.setLink(n.ID(), other.ID(), link)
		}
	}
}

func (c *distantCluster) setLink(a, b string, link memnet.Link) {
	c.network.SetLink(a, b, link)
	c.network.SetLink(b, a, link)
}

// route is a caller's way to the leader.
type route struct {
	name     string
	node     int
	isClient bool
	hops     int
}

var (
	onLeader         = route{name: "leader"}
	onFollower       = route{name: "follower", node: 1, hops: 1}
	clientOfLeader   = route{name: "client of the leader", isClient: true, hops: 1}
	clientOfFollower = route{name: "client of a follower", node: 1, isClient: true, hops: 2}

	embeddedRoutes = []route{onLeader, onFollower}
	allRoutes      = []route{onLeader, onFollower, clientOfLeader, clientOfFollower}
)

// openStore returns the store of a caller on r, with its connections open.
func (c *distantCluster) openStore(r route) lease.Store {
	var store lease.Store = c.nodes[r.node]
	if r.isClient {
		remote, err := client.Open(client.Config{Addrs: []string{c.nodes[r.node].Addr()}, Dial: c.network.Host(clientHost).Dial, Logger: c.logger})
		if err != nil {
			c.Fatal(err)
		}
		c.Cleanup(func() { remote.Close() })
		store = remote
	}
	for range 3 {
		c.acquire(store, "warm-up")
		time.Sleep(300 * time.Millisecond)
	}
	return store
}

func (c *distantCluster) acquire(store lease.Store, name string) lease.Grant {
	c.Helper()
	g, err := store.Acquire(c.Context(), name, "holder", time.Hour)
	if err != nil {
		c.Fatal(err)
	}
	return g
}

type work = func(context.Context, lease.Grant) error

func workFor(d time.Duration) work {
	return func(ctx context.Context, _ lease.Grant) error { return sleep(ctx, d) }
}

func orderJob(maxWait time.Duration) lease.Job {
	return lease.Job{Name: "order", MaxWait: maxWait, Logger: newLogger()}
}

// lockAndWork is like lease.Run, but uses lease.Lock, whose release reports no outcome.
func lockAndWork(ctx context.Context, s lease.Store, job lease.Job, f work) error {
	h, err := lease.Lock(ctx, s, job)
	if err != nil {
		return err
	}
	defer h.Unlock()
	return f(ctx, h.Grant())
}
