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

// process is one run of a program: its holders, and the node or the client that
// they ask. A node may be closed and opened again in the same process, whose
// holders go on to believe in what they were granted.
type process struct {
	name   string // unique
	host   string
	clock  *machineClock
	dead   atomic.Bool // nobody reads what it says any more
	net    *ownNetwork
	ctx    context.Context // of its holders
	end    context.CancelFunc
	opened atomic.Pointer[raftlease.Node] // the last; nil in a process with a client
	client *client.Client

	era       int           // see tokens
	dateError time.Duration // of the date that its node reads
}

// store is what holders use of a node or a client.
type store interface {
	lease.Store
	lease.MultiStore
	lease.Waiter
	lease.Inspector
	lease.DataStore
}

// process creates a process on m. w.mu is held.
func (w *world) process(m *machine, name string) *process {
	p := &process{name: name, host: m.host, clock: m.clock, era: w.tokens.current(), dateError: m.dateError}
	w.processes = append(w.processes, p)
	p.ctx, p.end = context.WithCancel(context.Background())
	p.net = &ownNetwork{Network: w.network.Host(m.host), host: m.host, hosts: &w.hosts, dead: &p.dead}
	return p
}

// store returns what the process asks now.
func (p *process) store() store {
	if p.client != nil {
		return p.client
	}
	return p.node()
}

// node returns the node that was opened last.
func (p *process) node() *raftlease.Node { return p.opened.Load() }

// hosts says on which host an address is served, which may change.
type hosts struct {
	mu       sync.Mutex
	byAddr   map[string]string
	refusing map[string]time.Time // until when a host's proxy refuses connections in both directions
	clocks   map[string]*machineClock
}

func (h *hosts) setClock(host string, c *machineClock) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clocks[host] = c
}

// asleep returns for how long one of two hosts stays suspended.
func (h *hosts) asleep(a, b string) (longest time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range []*machineClock{h.clocks[a], h.clocks[b]} {
		if c != nil {
			longest = max(longest, c.asleep())
		}
	}
	return longest
}

func (h *hosts) refuse(host string, length time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refusing[host] = time.Now().Add(length)
}

func (h *hosts) refuses(host string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Before(h.refusing[host])
}

// move leads addr to host, and nothing else any more.
func (h *hosts) move(addr, host string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.byAddr, func(_, at string) bool { return at == host })
	h.byAddr[addr] = host
}

func (h *hosts) of(addr string) (host string, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	host, ok = h.byAddr[addr]
	return host, ok
}

// ownNetwork is the network of one process.
type ownNetwork struct {
	transport.Network
	host  string
	hosts *hosts
	dead  *atomic.Bool
}

// Listen implements transport.Network. The address leads to this host from now on.
func (n *ownNetwork) Listen(addr string) (net.Listener, error) {
	if n.dead.Load() {
		return nil, net.ErrClosed
	}
	l, err := n.Network.Listen(n.host + port)
	if err != nil {
		return nil, err
	}
	n.hosts.move(addr, n.host)
	return named{l, addr}, nil
}

// Dial implements transport.Network.
func (n *ownNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, ok := n.hosts.of(addr)
	if n.dead.Load() || !ok {
		return nil, net.ErrClosed
	}
	for wait := n.hosts.asleep(n.host, host); wait > 0; wait = n.hosts.asleep(n.host, host) { // and not for each message of the dial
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

// named is a listener that knows the address it was asked for.
type named struct {
	net.Listener
	addr string
}

// Addr implements net.Listener.
func (l named) Addr() net.Addr { return l }

// Network implements net.Addr.
func (named) Network() string { return "sim" }

// String implements net.Addr.
func (l named) String() string { return l.addr }

const (
	// closeLimit is more than a node needs to close: it waits for jobs, for its
	// disk, for raft and for calls.
	closeLimit = 30 * time.Second
	// hangLimit is when a call that has not returned never will.
	hangLimit = 5 * time.Minute
)

// close closes node within its bounds.
func (w *world) close(p *process, node *raftlease.Node) error {
	var err error
	if took := w.within(closeLimit, "close node "+p.name, func() { err = node.Close() }); took > closeLimit {
		w.fault(fmt.Errorf("close node %s: it took %v, want at most %v", p.name, took, closeLimit))
	}
	return err
}

// within calls f and returns how long that took. What hangs for ever cannot be
// ended, and no run ends with it: so that stops the test, with all stacks.
func (w *world) within(limit time.Duration, what string, f func()) time.Duration {
	began := time.Now()
	late := time.AfterFunc(limit+hangLimit, func() { w.hangs(what) })
	defer late.Stop()
	f()
	return time.Since(began)
}
