//go:build unix

package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/test/cluster/oracle"
	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/transport"
)

// waitLimit bounds the wait for a condition that must become true. It is long enough for a slow machine.
const waitLimit = 60 * time.Second

// processCluster is a cluster whose nodes are processes of the test binary.
type processCluster struct {
	t       testing.TB
	dir     string
	peers   map[string]string
	links   *links              // nil for loopback
	specs   map[string]nodeSpec // by node ID, what the process does besides running the node
	running map[string]*process
}

// process is a running node.
type process struct {
	id    string
	cmd   *exec.Cmd
	stdin io.Closer
	done  chan struct{} // closed when the process has ended and its output is read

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
	c := &processCluster{t: t, dir: t.TempDir(), peers: peers, links: l, specs: specs, running: map[string]*process{}}
	t.Cleanup(func() {
		for _, p := range c.running {
			c.kill(p)
		}
	})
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
func (c *processCluster) launch(id string) *process {
	c.t.Helper()
	spec := c.specs[id]
	spec.ID, spec.Listen, spec.Peers = id, c.peers[id], c.peers
	spec.Bolt = strings.HasPrefix(c.t.Name(), "TestBoltDB/")
	if spec.Dir == "" {
		spec.Dir = filepath.Join(c.dir, id)
	}
	if c.links != nil {
		spec.Routes, spec.Insecure = c.links.routes[id], c.links.hosts != nil
	}
	b, err := json.Marshal(spec)
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), nodeEnv+"="+string(b))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		c.t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		c.t.Fatal(err)
	}
	if err := c.links.start(id, cmd); err != nil {
		c.t.Fatal(err)
	}
	p := &process{id: id, cmd: cmd, stdin: stdin, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.readReports(stdout)
		_ = cmd.Wait() // the test checks the exit status where it matters
	}()
	c.running[id] = p
	return p
}

func (p *process) readReports(r io.Reader) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		var r report
		if json.Unmarshal(lines.Bytes(), &r) == nil {
			p.mu.Lock()
			if r.What == "holds" {
				p.holds = oracle.Extend(p.holds, oracle.Hold{Name: r.Name, Owner: r.Owner, Token: r.Token, From: r.At, To: r.At})
			} else {
				p.reports = append(p.reports, r)
			}
			p.mu.Unlock()
		}
	}
}

// allReports returns what the process has reported so far.
func (p *process) allReports() []report {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.reports)
}

// lastReport returns the last report of one kind.
func (p *process) lastReport(what string) (report, bool) {
	for _, r := range slices.Backward(p.allReports()) {
		if r.What == what {
			return r, true
		}
	}
	return report{}, false
}

func (p *process) countReports(what string) int {
	n := 0
	for _, r := range p.allReports() {
		if r.What == what {
			n++
		}
	}
	return n
}

// kill sends SIGKILL to a process and waits for it to exit.
func (c *processCluster) kill(p *process) {
	c.t.Helper()
	_ = p.cmd.Process.Signal(syscall.SIGKILL)
	<-p.done
	delete(c.running, p.id)
}

// freeze suspends a process with SIGSTOP until thaw is called.
func (c *processCluster) freeze(p *process) { c.signal(p, syscall.SIGSTOP) }
func (c *processCluster) thaw(p *process)   { c.signal(p, syscall.SIGCONT) }

func (c *processCluster) signal(p *process, s syscall.Signal) {
	c.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		c.t.Fatalf("signal node %s: %v", p.id, err)
	}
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

// eventually waits until ok returns true. After waitLimit, it calls the onTimeout functions and fails the test.
func eventually(t testing.TB, what string, ok func() bool, onTimeout ...func()) {
	t.Helper()
	ctx := testContext(t)
	for !ok() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			for _, f := range onTimeout {
				f()
			}
			t.Fatalf("timed out after %v waiting until: %s", waitLimit, what)
		}
	}
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	t.Cleanup(cancel)
	return ctx
}
