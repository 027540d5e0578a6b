package sim

import (
	"context"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/network/dnscache"
	"github.com/raftlease/raftlease/transport"
)

// hostTable maps each address to the host that currently serves it, and tracks the state of each host.
type hostTable struct {
	mu          sync.Mutex
	byAddr      map[string]string
	refuseUntil map[string]time.Time // by host, the time until which its proxy refuses all connections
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

// vacated is the host of an address that its machine has left. It is silent, like the address of a deleted pod.
const vacated = "(vacated)"

func (h *hostTable) vacate(addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.byAddr[addr] = vacated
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
	host       string
	hosts      *hostTable
	dns        *nameServer
	crashed    *atomic.Bool
	reached    sync.Map // by name, the IP address at which the present node has reached it while DNS worked
	unanswered sync.Map // by name, the *busyPeriod until a lost query is repeated
}

// NewDNSCache gives a new node the cache that it would have on a real network.
func (n *processNetwork) NewDNSCache() *dnscache.Cache {
	n.reached.Clear()
	c := dnscache.New(n.connect)
	c.Resolve = n.dns.lookup
	return c
}

// canFind reports whether the node has a way to know the IP address of the machine at addr.
func (n *processNetwork) canFind(addr string) bool {
	ip, resolves := n.dns.state(hostName(addr))
	reached, _ := n.reached.Load(hostName(addr))
	return resolves || reached == ip
}

// Listen implements transport.Network. From now on, addr is routed to this host.
func (n *processNetwork) Listen(addr string) (net.Listener, error) {
	if n.crashed.Load() {
		return nil, net.ErrClosed
	}
	l, err := n.Network.Listen(n.host + port)
	if err != nil {
		return nil, err
	}
	n.hosts.bind(addr, n.host)
	return namedListener{l, addr}, nil
}

// deadAddressDelay is the least time that net.Dialer gives the first address of a name.
const deadAddressDelay = 2 * time.Second

// Dial implements transport.Network.
func (n *processNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ips, err := n.lookupForDial(ctx, hostName(addr))
	if err != nil {
		return nil, err
	}
	if ips[0] == deadIP && !wait.Sleep(ctx, deadAddressDelay) {
		return nil, context.Cause(ctx)
	}
	return n.connect(ctx, ips[len(ips)-1]+port)
}

// lookupForDial looks up name as net.Dialer does: it shares a query that has got no response, and waits for its repeat.
func (n *processNetwork) lookupForDial(ctx context.Context, name string) ([]string, error) {
	entry, _ := n.unanswered.LoadOrStore(name, &busyPeriod{})
	query := entry.(*busyPeriod)
	if query.active() && !wait.Sleep(ctx, query.remaining()) {
		return nil, context.Cause(ctx)
	}
	if _, responded := n.dns.query(name); !responded {
		query.extend(lookupTimeout)
	}
	return n.dns.lookup(ctx, name)
}

// connect opens a connection to an IP address and port.
func (n *processNetwork) connect(ctx context.Context, addr string) (net.Conn, error) {
	name, host, ok := n.dns.route(hostName(addr)), vacated, true
	if name != "" {
		host, ok = n.hosts.lookup(name + port)
	}
	if n.crashed.Load() || !ok {
		return nil, net.ErrClosed
	}
	if host == vacated {
		<-ctx.Done()
		return nil, context.Cause(ctx)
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
	if err == nil && n.crashed.Load() {
		c.Close()
		return nil, net.ErrClosed
	}
	if err != nil {
		return nil, err
	}
	if ip, resolves := n.dns.state(name); resolves && ip+port == addr {
		n.reached.Store(name, ip)
	}
	return dialedConn{c, addr}, nil
}

// dialedConn is a connection that reports the address that was dialed.
type dialedConn struct {
	net.Conn
	addr string
}

// RemoteAddr implements net.Conn.
func (c dialedConn) RemoteAddr() net.Addr { return namedListener{addr: c.addr} }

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
