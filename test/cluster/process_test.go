//go:build unix

package cluster

import (
	"context"
	"errors"
	"maps"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/transport"
)

// waitLimit bounds the wait for a condition that must become true. It is long enough for a slow machine.
const waitLimit = 60 * time.Second

// processCluster is a cluster whose nodes are processes of the test binary.
type processCluster struct {
	t       testing.TB
	scope   testing.TB // kills the nodes after the clients have been closed
	dir     string
	peers   map[string]string
	links   *links              // nil for loopback
	specs   map[string]nodeSpec // by node ID, what the process does besides running the node
	running map[string]*nodeProcess
}

// nodeProcess is a running node.
type nodeProcess struct {
	*process.Process
	id string

	mu      sync.Mutex
	reports []report      // all reports except those of the kind "holds"
	holds   []oracle.Hold // the holds that its holders have reported
}

// startCluster starts nodes with these IDs and waits until all are ready. specs may be nil.
func startCluster(t testing.TB, specs map[string]nodeSpec, ids ...string) *processCluster {
	t.Helper()
	peers := map[string]string{}
	for _, id := range ids {
		peers[id] = loopback.Addr(t)
	}
	return startClusterOn(t, nil, peers, specs)
}

// startClusterOn is like startCluster, for nodes with these links and addresses.
func startClusterOn(t testing.TB, l *links, peers map[string]string, specs map[string]nodeSpec) *processCluster {
	t.Helper()
	c := &processCluster{t: t, scope: process.Scope(t), dir: t.TempDir(), peers: peers, links: l, specs: specs, running: map[string]*nodeProcess{}}
	c.startAll(slices.Sorted(maps.Keys(peers))...)
	return c
}

// startAll starts nodes and waits until they are ready.
func (c *processCluster) startAll(ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.launch(id)
	}
	for _, id := range ids {
		p := c.running[id]
		c.eventually("node "+id+" is ready", func() bool { return p.countReports("ready") > 0 })
	}
}

// launch starts a node without waiting for it. Within TestBoltDB, its log store is raft-boltdb.
func (c *processCluster) launch(id string) *nodeProcess {
	c.t.Helper()
	spec := c.specs[id]
	spec.ID, spec.Listen, spec.Peers = id, c.peers[id], c.peers
	spec.Bolt = strings.HasPrefix(c.t.Name(), "TestBoltDB/")
	if spec.Dir == "" {
		spec.Dir = filepath.Join(c.dir, id)
	}
	if c.links != nil {
		spec.Routes, spec.Insecure = c.links.routes[id], c.links.hosts != nil
		if c.links.resolvConf != "" {
			listByName(&spec)
		}
	}
	p := &nodeProcess{id: id}
	p.Process = process.Options{
		Launch: func(cmd *exec.Cmd) error { return c.links.start(id, cmd) },
		OnLine: process.DecodeJSON(p.addReport),
	}.Start(c.scope, process.Self(c.t, nodeEnv, spec))
	c.running[id] = p
	return p
}

func (p *nodeProcess) addReport(r report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.What == "holds" {
		p.holds = oracle.Extend(p.holds, oracle.Hold{Name: r.Name, Owner: r.Owner, Token: r.Token, From: r.At, To: r.At})
	} else {
		p.reports = append(p.reports, r)
	}
}

// allReports returns what the process has reported so far.
func (p *nodeProcess) allReports() []report {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.reports)
}

// lastReport returns the last report of one kind.
func (p *nodeProcess) lastReport(what string) (report, bool) {
	for _, r := range slices.Backward(p.allReports()) {
		if r.What == what {
			return r, true
		}
	}
	return report{}, false
}

func (p *nodeProcess) countReports(what string) int {
	n := 0
	for _, r := range p.allReports() {
		if r.What == what {
			n++
		}
	}
	return n
}

// kill sends SIGKILL to a process and waits for it to exit.
func (c *processCluster) kill(p *nodeProcess) {
	p.Kill()
	delete(c.running, p.id)
}

// client returns a client that can reach only the nodes with these IDs, or all nodes if ids is empty.
func (c *processCluster) client(ids ...string) *client.Client {
	c.t.Helper()
	if len(ids) == 0 {
		ids = slices.Sorted(maps.Keys(c.peers))
	}
	var addrs []string
	for _, id := range ids {
		addrs = append(addrs, c.peers[id])
	}
	dial := transport.TCP().Dial
	if c.links != nil {
		dial = func(ctx context.Context, addr string) (net.Conn, error) { return c.links.dial(ctx, "", addr) }
	}
	cfg := client.Config{Addrs: addrs, AttemptTimeout: 2 * time.Second, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		if !slices.Contains(addrs, addr) { // an address that the client learned from a member
			return nil, errors.New("this client may not dial that node")
		}
		return dial(ctx, addr)
	}}
	cl, err := client.Open(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { cl.Close() })
	return cl
}

func (c *processCluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	eventually(c.t, what, ok, func() {
		for id, p := range c.running {
			c.t.Logf("node %s: %+v", id, p.allReports())
		}
	})
}

var eventually = poll.Every(10*time.Millisecond, waitLimit)

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	t.Cleanup(cancel)
	return ctx
}

// makeLeader transfers leadership to the node id. On a busy machine, a transfer can time out or lose to an election.
func makeLeader(t testing.TB, cl *client.Client, id string) {
	t.Helper()
	eventually(t, "node "+id+" leads", func() bool {
		_, err := cl.Transfer(testContext(t), id)
		if err != nil {
			timing.Errorf(t, "%v", err)
		}
		return err == nil
	})
}
