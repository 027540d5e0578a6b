package memnet

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/transport"
)

// Link describes the network conditions from one host to another, in one direction. The zero value
// delivers every message immediately.
type Link struct {
	// Delay returns the latency of the next message. Messages on one connection are never reordered.
	// Nil means no delay. It may be called concurrently.
	Delay func() time.Duration
	// Lose reports whether to drop the next message, which resets its connection. A dial whose message
	// is dropped blocks until its context ends. Nil means no loss. It may be called concurrently.
	Lose func() bool
	// Bandwidth limits each connection to this many bytes per second, so that the
	// bytes of a long message arrive gradually. Zero means no limit.
	Bandwidth int
	// MaxMessage simulates a path that silently drops large packets: a message of more bytes is held
	// back, with all that follow it on its connection, until the limit is lifted. Zero means no limit.
	MaxMessage int
	// Cut simulates a network partition: it holds back all messages and dials until it is unset.
	Cut bool
}

// Network is a fully connected set of simulated hosts. Create it with [New]. It is safe for concurrent
// use.
type Network struct {
	mu        sync.Mutex // guards everything below, and all connections
	links     map[direction]Link
	listeners map[address]*listener
	pipes     map[*pipe]struct{} // the pipes that may still deliver data
	changed   *sync.Cond         // wakes dials that wait on a cut link
	lastPort  int
}

// direction is an ordered pair of hosts.
type direction struct{ from, to string }

// New returns a network with no faults.
func New() *Network {
	n := &Network{links: map[direction]Link{}, listeners: map[address]*listener{}, pipes: map[*pipe]struct{}{}, lastPort: 1 << 15}
	n.changed = sync.NewCond(&n.mu)
	return n
}

// Host returns the network as seen from the named host. Hosts need not be declared first. The result
// can listen only on addresses of the form host:port with that host name.
func (n *Network) Host(host string) transport.Network { return hostNetwork{n, strings.Clone(host)} }

// SetLink sets the conditions from one host to another; the opposite direction is not affected. It
// applies immediately to existing connections. Messages in flight are subject to Cut and MaxMessage, but keep the
// delay and bandwidth with which they were sent.
func (n *Network) SetLink(from, to string, l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links[direction{strings.Clone(from), strings.Clone(to)}] = l
	n.changed.Broadcast()
	for p := range n.pipes {
		p.changed.Broadcast()
	}
}

// Crash resets all connections of host and closes its listeners, as if its process had been killed. The
// host can listen and dial again afterwards.
func (n *Network) Crash(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.listeners {
		if l.host == host {
			l.close()
		}
	}
	n.reset(host)
}

// Reset resets all connections of host, as a proxy in front of it does when it reloads.
func (n *Network) Reset(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reset(host)
}

// reset is Reset with n.mu held.
func (n *Network) reset(host string) {
	for p := range n.pipes {
		if p.direction.from == host || p.direction.to == host {
			p.reset()
		}
	}
}

// isConnected reports whether the link in direction w is up, rather than cut. n.mu must be held.
func (n *Network) isConnected(w direction) bool { return !n.links[w].Cut }

// allowsSize reports whether the link in direction w delivers a message of size bytes. n.mu must be held.
func (n *Network) allowsSize(w direction, size int) bool {
	limit := n.links[w].MaxMessage
	return limit <= 0 || size <= limit
}

// drawFaults returns the delay of the next message in direction w, and whether it is lost.
func (n *Network) drawFaults(w direction) (delay time.Duration, lost bool) {
	n.mu.Lock()
	l := n.links[w]
	n.mu.Unlock()
	if l.Delay != nil {
		delay = l.Delay()
	}
	return delay, l.Lose != nil && l.Lose()
}

// allocateAddr returns an address of host with a new port. n.mu must be held.
func (n *Network) allocateAddr(host string) address {
	n.lastPort++
	return address(net.JoinHostPort(host, strconv.Itoa(n.lastPort)))
}

// hostNetwork is the network as one host sees it.
type hostNetwork struct {
	network *Network
	host    string
}

// Listen implements transport.Network.
func (v hostNetwork) Listen(addr string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("listen on %q: %w", addr, err)
	}
	if host != v.host {
		return nil, fmt.Errorf("listen on %q: %w: this is host %q", addr, syscall.EADDRNOTAVAIL, v.host)
	}
	n := v.network
	n.mu.Lock()
	defer n.mu.Unlock()
	a := address(strings.Clone(addr))
	if port == "0" {
		a = n.allocateAddr(host)
	}
	if n.listeners[a] != nil {
		return nil, fmt.Errorf("listen on %q: %w", addr, syscall.EADDRINUSE)
	}
	l := &listener{network: n, host: v.host, addr: a, changed: sync.NewCond(&n.mu)}
	n.listeners[a] = l
	return l, nil
}

// Dial implements transport.Network. It needs one message in each direction, so it blocks while a link is cut.
func (v hostNetwork) Dial(ctx context.Context, addr string) (_ net.Conn, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("dial %q from host %q: %w", addr, v.host, err)
		}
	}()
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	n := v.network
	out, in := direction{v.host, host}, direction{host, v.host}
	delayOut, lost := n.drawFaults(out)
	delayBack, lostBack := n.drawFaults(in)
	if lost || lostBack { // the dial gets no response
		<-ctx.Done()
	}
	select {
	case <-time.After(delayOut + delayBack):
	case <-ctx.Done():
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	defer context.AfterFunc(ctx, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.changed.Broadcast()
	})()
	for ctx.Err() == nil && !(n.isConnected(out) && n.isConnected(in)) {
		n.changed.Wait()
	}
	l := n.listeners[address(addr)]
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case l == nil:
		return nil, syscall.ECONNREFUSED
	}
	outPipe, inPipe := n.newPipe(v.host, l.host), n.newPipe(l.host, v.host)
	dialed := &conn{network: n, local: n.allocateAddr(v.host), remote: l.addr, in: inPipe, out: outPipe}
	l.queue = append(l.queue, &conn{network: n, local: l.addr, remote: dialed.local, in: outPipe, out: inPipe})
	l.changed.Broadcast()
	return dialed, nil
}

// address is "host:port".
type address string

func (address) Network() string  { return "memnet" }
func (a address) String() string { return string(a) }
