package raftlease

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/transport/memnet"
)

// patience bounds the wait for what must happen, on a machine of any speed.
const patience = 60 * time.Second

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // most tests wait, for elections above all
	goleak.VerifyTestMain(m)
}

// testCluster is a cluster with real disks.
type testCluster struct {
	t       testing.TB
	dir     string
	network *memnet.Network // nil for loopback
	peers   map[string]string
	nodes   map[string]*Node // those that are open
	log     Logger           // of all nodes

	// Of nodes that are opened from now on:
	secret string
	tls    func() (*tls.Config, error)
	rules  string
}

var abc = []string{"a", "b", "c"}

// inMemory calls f in virtual time, with nodes prepared on a network in memory. Those that are
// open in the end are closed.
func inMemory(t *testing.T, ids []string, f func(t *testing.T, c *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := prepare(t, ids...)
		c.network = memnet.New()
		// No time passes while somebody computes: who calls nodes again and again has to wait a little.
		link := memnet.Link{Delay: func() time.Duration { return 100 * time.Microsecond }}
		for from := range c.peers {
			for to := range c.peers {
				c.network.SetLink(from, to, link)
			}
			c.peers[from] = c.addr(from)
		}
		f(t, c)
	})
}

// inCluster is inMemory with three nodes that are ready.
func inCluster(t *testing.T, f func(t *testing.T, c *testCluster)) {
	inMemory(t, abc, func(t *testing.T, c *testCluster) {
		for _, id := range abc {
			c.start(id)
		}
		c.ready()
		f(t, c)
	})
}

// openCluster opens nodes with these ids on loopback and waits until all are ready.
func openCluster(t testing.TB, ids ...string) *testCluster {
	t.Helper()
	c := prepare(t, ids...)
	for _, id := range ids {
		c.start(id)
	}
	c.ready()
	return c
}

// prepare makes a cluster whose nodes are not started yet.
func prepare(t testing.TB, ids ...string) *testCluster {
	t.Helper()
	c := &testCluster{t: t, dir: t.TempDir(), peers: map[string]string{}, nodes: map[string]*Node{}, log: testLogger(t)}
	for _, id := range ids {
		c.peers[id] = loopback.Addr(t)
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			n.Close()
		}
	})
	return c
}

// start opens a node without waiting for the cluster.
func (c *testCluster) start(id string) *Node {
	c.t.Helper()
	n, err := c.open(id)
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes[id] = n
	return n
}

func (c *testCluster) open(id string) (*Node, error) { return c.openAs(c.config(id)) }

// openAs opens any node on the network of the cluster.
func (c *testCluster) openAs(cfg Config) (*Node, error) { return OpenOn(cfg, c.host(cfg)) }

// host is the machine of a node on the network of the cluster.
func (c *testCluster) host(cfg Config) host.Host {
	on := host.Machine(cfg.Dir)
	if c.network != nil {
		name, _, _ := net.SplitHostPort(cfg.Listen)
		on.Network, on.Holder = c.network.Host(name), virtual{}
	}
	return on
}

// virtual is a holder's clock in a bubble. The machine's own would count how long that takes.
type virtual struct{}

// Now implements clock.Holder.
func (virtual) Now() clock.Reading {
	now := time.Duration(time.Now().UnixNano())
	return clock.Reading{Boot: now, Wall: now}
}

// addr returns an address for another node.
func (c *testCluster) addr(host string) string {
	if c.network != nil {
		return host + ":7400"
	}
	return loopback.Addr(c.t)
}

// founders is the cluster of all nodes that were prepared, where they are now.
func (c *testCluster) founders() Cluster { return Founders(slices.Collect(maps.Values(c.peers))...) }

func (c *testCluster) config(id string) Config {
	return Config{ID: id, Dir: filepath.Join(c.dir, id), Listen: c.peers[id], Cluster: c.founders(), Secret: c.secret, TLS: c.tls, Rules: c.rules, Logger: c.log}
}

// ready waits until every open node knows the leader.
func (c *testCluster) ready() {
	c.t.Helper()
	ctx := testContext(c.t)
	for id, n := range c.nodes {
		if err := n.Ready(ctx); err != nil {
			c.t.Fatalf("node %s: %v", id, err)
		}
	}
}

// client returns a client on the network of the cluster.
func (c *testCluster) client(cfg client.Config) *client.Client {
	c.t.Helper()
	if c.network != nil {
		cfg.Dial = c.network.Host("client").Dial
	}
	cl, err := client.Open(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { cl.Close() })
	return cl
}

// leader waits for a node that serves as leader.
func (c *testCluster) leader() *Node {
	c.t.Helper()
	var found *Node
	c.eventually("a node leads", func() bool {
		for _, n := range c.nodes {
			select {
			case <-n.formed:
				if n.replica.Serves() {
					found = n
					return true
				}
			default:
			}
		}
		return false
	})
	return found
}

// follower returns some open node that does not lead.
func (c *testCluster) follower() *Node {
	c.t.Helper()
	lead := c.leader()
	for _, n := range c.nodes {
		if n != lead {
			return n
		}
	}
	c.t.Fatal("there is no follower")
	return nil
}

// close stops a node as an operator would.
func (c *testCluster) close(n *Node) {
	c.t.Helper()
	delete(c.nodes, n.ID())
	if err := n.Close(); err != nil {
		c.t.Errorf("close node %s: %v", n.ID(), err)
	}
}

func (c *testCluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	eventually(c.t, what, ok)
}

// eventually waits for a condition.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	ctx := testContext(t)
	for !ok() {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("waited %v and it did not happen: %s", patience, what)
		}
	}
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

// testLogger logs only when asked to, because a cluster says a lot.
func testLogger(t testing.TB) hclog.Logger {
	if os.Getenv("RAFTLEASE_TEST_LOG") == "" {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: fmt.Sprintf("%.20s", t.Name()), Level: hclog.Debug})
}

func contextWithTimeout(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}
