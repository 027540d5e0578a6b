package sim

import (
	"context"
	"fmt"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport"
)

// process is one run of a program: its holders, and the node or client that they call. A node may be closed and
// reopened within one process, whose holders keep relying on their grants.
type process struct {
	name   string // unique
	host   string
	clock  *machineClock
	dead   atomic.Bool // it has crashed, so its results are ignored
	net    *processNetwork
	ctx    context.Context // the context of its holders
	cancel context.CancelFunc
	opened atomic.Pointer[raftlease.Node] // the most recently opened node; nil in a client process
	client *client.Client

	era       int           // see tokenChecker
	dateError time.Duration // the error of the date that its node reads
}

// store is the part of a node or client that holders use.
type store interface {
	lease.Store
	lease.MultiStore
	lease.Waiter
	lease.Inspector
	lease.DataStore
}

// newProcess creates a process on m. w.mu is held.
func (w *world) newProcess(m *machine, name string) *process {
	p := &process{name: name, host: m.host, clock: m.clock, era: w.tokens.currentEra(), dateError: m.dateError}
	w.processes = append(w.processes, p)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.net = &processNetwork{Network: w.network.Host(m.host), host: m.host, hosts: &w.hosts, dead: &p.dead}
	return p
}

// store returns the process's client, or its current node.
func (p *process) store() store {
	if p.client != nil {
		return p.client
	}
	return p.node()
}

// node returns the node that was opened last.
func (p *process) node() *raftlease.Node { return p.opened.Load() }

// hostTable maps each address to the host that currently serves it, and tracks the state of each host.
type hostTable struct {
	mu          sync.Mutex
	byAddr      map[string]string
	refuseUntil map[string]time.Time // until when a host's proxy refuses connections in both directions
	clocks      map[string]*machineClock
}

func (h *hostTable) setClock(host string, c *machineClock) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clocks[host] = c
}

// remainingSuspend returns how much longer either of two hosts stays suspended.
func (h *hostTable) remainingSuspend(a, b string) (longest time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range []*machineClock{h.clocks[a], h.clocks[b]} {
		if c != nil {
			longest = max(longest, c.remainingSuspend())
		}
	}
	return longest
}

func (h *hostTable) refuse(host string, length time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refuseUntil[host] = time.Now().Add(length)
}

func (h *hostTable) refuses(host string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Before(h.refuseUntil[host])
}

// bind routes addr to host, and removes the host's previous address.
func (h *hostTable) bind(addr, host string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.byAddr, func(_, at string) bool { return at == host })
	h.byAddr[addr] = host
}

func (h *hostTable) lookup(addr string) (host string, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	host, ok = h.byAddr[addr]
	return host, ok
}

// processNetwork is the network as one process sees it.
type processNetwork struct {
	transport.Network
	host  string
	hosts *hostTable
	dead  *atomic.Bool
}

// Listen implements transport.Network. From now on, addr is routed to this host.
func (n *processNetwork) Listen(addr string) (net.Listener, error) {
	if n.dead.Load() {
		return nil, net.ErrClosed
	}
	l, err := n.Network.Listen(n.host + port)
	if err != nil {
		return nil, err
	}
	n.hosts.bind(addr, n.host)
	return namedListener{l, addr}, nil
}

// Dial implements transport.Network.
func (n *processNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, ok := n.hosts.lookup(addr)
	if n.dead.Load() || !ok {
		return nil, net.ErrClosed
	}
	for wait := n.hosts.remainingSuspend(n.host, host); wait > 0; wait = n.hosts.remainingSuspend(n.host, host) { // wait once, not for each message of the dial
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	if n.hosts.refuses(host) || n.hosts.refuses(n.host) {
		return nil, syscall.ECONNREFUSED
	}
	c, err := n.Network.Dial(ctx, host+port)
	if err == nil && n.dead.Load() {
		c.Close()
		return nil, net.ErrClosed
	}
	return c, err
}

// namedListener is a listener that reports the address that was passed to Listen.
type namedListener struct {
	net.Listener
	addr string
}

// Addr implements net.Listener.
func (l namedListener) Addr() net.Addr { return l }

// Network implements net.Addr.
func (namedListener) Network() string { return "sim" }

// String implements net.Addr.
func (l namedListener) String() string { return l.addr }

const (
	// closeLimit is longer than a node needs to close, which includes waiting for jobs, the disk, Raft and calls.
	closeLimit = 30 * time.Second
	// hangLimit is the time after which a call is assumed never to return.
	hangLimit = 5 * time.Minute
)

// closeNode closes node, and reports a violation if that takes longer than closeLimit.
func (w *world) closeNode(p *process, node *raftlease.Node) error {
	var err error
	if took := w.timeCall(closeLimit, "close node "+p.name, func() { err = node.Close() }); took > closeLimit {
		w.reportViolation(fmt.Errorf("close node %s: it took %v, want at most %v", p.name, took, closeLimit))
	}
	return err
}

// timeCall calls f and returns how long it took. A call that hangs cannot be stopped and would keep the run from
// ending, so if f exceeds limit by hangLimit, timeCall panics with all stacks.
func (w *world) timeCall(limit time.Duration, what string, f func()) time.Duration {
	began := time.Now()
	watchdog := time.AfterFunc(limit+hangLimit, func() { w.panicOnHang(what) })
	defer watchdog.Stop()
	f()
	return time.Since(began)
}
