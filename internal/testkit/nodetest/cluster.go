package nodetest

import (
	"crypto/tls"
	"flag"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

// WaitTimeout limits the wait for something that must happen. It is long enough for a slow machine.
const WaitTimeout = 60 * time.Second

// Main is the TestMain of a package that uses the harness. It fails if a goroutine leaks.
func Main(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // most tests are idle, mainly waiting for elections
	CollectGarbageLessOften()
	goleak.VerifyTestMain(m)
}

// CollectGarbageLessOften trades memory for CPU time, unless GOGC is set. Call it from TestMain. Tests in virtual time
// allocate quickly and keep little, so with the default setting the collector takes about a fifth of their time.
func CollectGarbageLessOften() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}

// Cluster is a cluster whose nodes have real data directories, which come from [TempDir].
type Cluster struct {
	T       testing.TB
	Dir     string
	Network *memnet.Network // nil for loopback
	Peers   map[string]string
	Nodes   map[string]*raftlease.Node // the open nodes, by ID
	Log     raftlease.Logger           // the logger of all nodes

	// These fields apply to nodes that are opened later.
	Secret   string
	TLS      func() (*tls.Config, error)
	Rules    string
	LogStore raftlease.LogStore
}

// ABC holds the node IDs of a three-node cluster.
var ABC = []string{"a", "b", "c"}

// InMemory calls f in virtual time, with a cluster on an in-memory network whose nodes are not started yet. It closes
// the nodes that are still open at the end.
func InMemory(t *testing.T, ids []string, f func(t *testing.T, c *Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := Prepare(t, ids...)
		c.Network = memnet.New()
		for id := range c.Peers {
			c.Peers[id] = c.Addr(id)
		}
		c.SetLinks(memnet.Link{})
		f(t, c)
	})
}

// SetLinks sets all links between two nodes of a cluster in memory. The zero link repairs them.
func (c *Cluster) SetLinks(link memnet.Link) {
	// Computation takes no virtual time, so a retry loop needs this delay for time to advance.
	healthy := memnet.Link{Delay: func() time.Duration { return 100 * time.Microsecond }}
	link.Delay = healthy.Delay
	for from := range c.Peers {
		for to := range c.Peers {
			c.Network.SetLink(from, to, link)
		}
		c.Network.SetLink(from, from, healthy)
	}
}

// InCluster is like InMemory, with three nodes that are ready.
func InCluster(t *testing.T, f func(t *testing.T, c *Cluster)) {
	InMemory(t, ABC, func(t *testing.T, c *Cluster) {
		for _, id := range ABC {
			c.Start(id)
		}
		c.Ready()
		f(t, c)
	})
}

// OpenCluster opens nodes with these ids on loopback and waits until all are ready.
func OpenCluster(t testing.TB, ids ...string) *Cluster {
	t.Helper()
	c := Prepare(t, ids...)
	for _, id := range ids {
		c.Start(id)
	}
	c.Ready()
	return c
}

// Prepare returns a cluster whose nodes are not started yet.
func Prepare(t testing.TB, ids ...string) *Cluster {
	t.Helper()
	c := &Cluster{T: t, Dir: TempDir(t), Peers: map[string]string{}, Nodes: map[string]*raftlease.Node{}, Log: Logger(t)}
	for _, id := range ids {
		c.Peers[id] = loopback.Addr(t)
	}
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			n.Close()
		}
	})
	return c
}

// Start opens a node without waiting for the cluster.
func (c *Cluster) Start(id string) *raftlease.Node {
	c.T.Helper()
	n, err := c.Open(id)
	if err != nil {
		c.T.Fatal(err)
	}
	c.Nodes[id] = n
	return n
}

// Open is like Start, but returns an error if the node fails to open. The caller must close the node.
func (c *Cluster) Open(id string) (*raftlease.Node, error) { return c.OpenConfig(c.Config(id)) }

// OpenConfig opens a node with any configuration on the cluster's network.
func (c *Cluster) OpenConfig(cfg raftlease.Config) (*raftlease.Node, error) {
	return hosted.Open(cfg, c.Host(cfg))
}

// Host returns the host environment (disk, network and clocks) for a node on the cluster's network.
func (c *Cluster) Host(cfg raftlease.Config) host.Host {
	on := host.Machine(cfg.Dir)
	if c.Network != nil {
		name, _, _ := net.SplitHostPort(cfg.Listen)
		on.Network, on.Holder = c.Network.Host(name), clock.VirtualTime{}
	}
	return on
}

// Addr returns a listen address for an additional node with this host name.
func (c *Cluster) Addr(host string) string {
	if c.Network != nil {
		return host + ":7400"
	}
	return loopback.Addr(c.T)
}

// Founders returns a cluster setting with the current addresses of all prepared nodes.
func (c *Cluster) Founders() raftlease.Cluster {
	return raftlease.Founders(slices.Collect(maps.Values(c.Peers))...)
}

// Config returns the configuration of the node id.
func (c *Cluster) Config(id string) raftlease.Config {
	return raftlease.Config{ID: id, Dir: filepath.Join(c.Dir, id), Listen: c.Peers[id], Cluster: c.Founders(), Secret: c.Secret, TLS: c.TLS, Rules: c.Rules, LogStore: c.LogStore, Logger: c.Log}
}

// Ready waits until every open node knows the leader.
func (c *Cluster) Ready() {
	c.T.Helper()
	ctx := Context(c.T)
	for id, n := range c.Nodes {
		if err := n.Ready(ctx); err != nil {
			c.T.Fatalf("node %s: %v", id, err)
		}
	}
}

// Client returns a client on the network of the cluster.
func (c *Cluster) Client(cfg client.Config) *client.Client {
	c.T.Helper()
	if c.Network != nil {
		cfg.Dial = c.Network.Host("client").Dial
	}
	cl, err := client.Open(cfg)
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(func() { cl.Close() })
	return cl
}

// Leader waits for a node that serves as leader.
func (c *Cluster) Leader() *raftlease.Node {
	c.T.Helper()
	var found *raftlease.Node
	c.Eventually("a node leads", func() bool {
		for _, n := range c.Nodes {
			if r := Parts(n).Replica; r != nil && r.Serves() {
				found = n
				return true
			}
		}
		return false
	})
	return found
}

// Follower returns some open node that does not lead.
func (c *Cluster) Follower() *raftlease.Node {
	c.T.Helper()
	lead := c.Leader()
	for _, n := range c.Nodes {
		if n != lead {
			return n
		}
	}
	c.T.Fatal("there is no follower")
	return nil
}

// Close stops a node as an operator would.
func (c *Cluster) Close(n *raftlease.Node) {
	c.T.Helper()
	delete(c.Nodes, n.ID())
	if err := n.Close(); err != nil {
		c.T.Errorf("close node %s: %v", n.ID(), err)
	}
}

// Eventually waits for a condition.
func (c *Cluster) Eventually(what string, ok func() bool) {
	c.T.Helper()
	Eventually(c.T, what, ok)
}

// OpenOne opens a single-node cluster on loopback, and waits until it is ready.
func OpenOne(t testing.TB, limits lease.Limits) *raftlease.Node {
	t.Helper()
	n, err := raftlease.Open(raftlease.Config{ID: "a", Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: raftlease.Alone(), Limits: limits, Logger: Logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	if err := n.Ready(Context(t)); err != nil {
		t.Fatal(err)
	}
	return n
}

// OpenOn opens a cluster on a network in memory and waits until it is ready.
func OpenOn(t testing.TB, network *memnet.Network, ids ...string) *Cluster {
	t.Helper()
	c := Prepare(t, ids...)
	c.Network = network
	for id := range c.Peers {
		c.Peers[id] = id + ":7400"
	}
	for _, id := range slices.Sorted(maps.Keys(c.Peers)) {
		c.StartOn(network, id)
	}
	c.Ready()
	return c
}

// StartOn is like Start, but uses the given network and makes the node take frequent snapshots.
func (c *Cluster) StartOn(network *memnet.Network, id string) *raftlease.Node {
	c.T.Helper()
	on := host.Machine(filepath.Join(c.Dir, id))
	on.Network, on.Holder = network.Host(id), clock.VirtualTime{}
	on.SnapshotEvery = 16 // a node that has missed more entries receives a snapshot
	n, err := hosted.Open(c.Config(id), on)
	if err != nil {
		c.T.Fatal(err)
	}
	c.Nodes[id] = n
	return n
}

// ClientWith returns a client that authenticates with secret.
func (c *Cluster) ClientWith(secret string, addrs ...string) *client.Client {
	c.T.Helper()
	return c.Client(client.Config{Addrs: addrs, Secret: secret})
}

// OpenWithSecret is like OpenCluster, with nodes that share secret.
func OpenWithSecret(t testing.TB, secret string, ids ...string) *Cluster {
	t.Helper()
	c := Prepare(t, ids...)
	c.Secret = secret
	for _, id := range ids {
		c.Start(id)
	}
	c.Ready()
	return c
}

// Crash disconnects a node abruptly, and then closes it.
func (c *Cluster) Crash(network *memnet.Network, n *raftlease.Node) {
	delete(c.Nodes, n.ID())
	network.Crash(n.ID())
	n.Close()
}

// CloseAll closes all nodes. A synctest bubble cannot end before that.
func (c *Cluster) CloseAll() {
	c.T.Helper()
	for _, n := range c.Nodes {
		c.Close(n)
	}
}
