package compare

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/raftlease/raftlease/transport"
)

// allAddrs is a wildcard: passing it to cut cuts all addresses.
const allAddrs = "*"

// faultyNetwork is the network of a child process. It is a transport.Network whose outgoing connections can be cut,
// by address.
type faultyNetwork struct {
	transport.Network

	mu       sync.Mutex
	cutAddrs map[string]bool
	healed   chan struct{} // closed and replaced by heal
	conns    map[*faultyConn]struct{}
}

// faultyConn is an outgoing connection.
type faultyConn struct {
	net.Conn
	network *faultyNetwork
	to      string
}

func newFaultyNetwork() *faultyNetwork {
	return &faultyNetwork{Network: transport.TCP(), cutAddrs: map[string]bool{}, healed: make(chan struct{}), conns: map[*faultyConn]struct{}{}}
}

// Dial implements transport.Network.
func (w *faultyNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return w.connect(ctx, addr, func() (net.Conn, error) { return w.Network.Dial(ctx, addr) })
}

// dialAny is like Dial, but takes the network type, as the database driver requires.
func (w *faultyNetwork) dialAny(ctx context.Context, network, addr string) (net.Conn, error) {
	return w.connect(ctx, addr, func() (net.Conn, error) { return new(net.Dialer).DialContext(ctx, network, addr) })
}

// connect calls dial, but first blocks while addr is cut, as if packets were dropped.
func (w *faultyNetwork) connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error) {
	for {
		w.mu.Lock()
		cut, healed := w.isCut(addr), w.healed
		w.mu.Unlock()
		if !cut {
			break
		}
		select {
		case <-healed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	c, err := dial()
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isCut(addr) {
		return nil, errors.Join(errors.New("cut while connecting"), c.Close())
	}
	out := &faultyConn{Conn: c, network: w, to: addr}
	w.conns[out] = struct{}{}
	return out, nil
}

// isCut reports whether addr is cut. w.mu is held.
func (w *faultyNetwork) isCut(addr string) bool { return w.cutAddrs[addr] || w.cutAddrs[allAddrs] }

// Close implements net.Conn.
func (c *faultyConn) Close() error {
	c.network.mu.Lock()
	delete(c.network.conns, c)
	c.network.mu.Unlock()
	return c.Conn.Close()
}

// cut closes the connections to these addresses, and blocks new ones until heal is called.
func (w *faultyNetwork) cut(addrs ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, addr := range addrs {
		w.cutAddrs[addr] = true
	}
	for c := range w.conns {
		if w.isCut(c.to) {
			c.Conn.Close()
		}
	}
}

func (w *faultyNetwork) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.cutAddrs)
	close(w.healed)
	w.healed = make(chan struct{})
}

// exposedNetwork makes a listener on loopback report the wildcard address.
type exposedNetwork struct{ transport.Network }

// Listen implements transport.Network.
func (w exposedNetwork) Listen(addr string) (net.Listener, error) {
	l, err := w.Network.Listen(addr)
	return exposedListener{l}, err
}

type exposedListener struct{ net.Listener }

// Addr implements net.Listener.
func (l exposedListener) Addr() net.Addr {
	return &net.TCPAddr{IP: net.IPv6unspecified, Port: l.Listener.Addr().(*net.TCPAddr).Port}
}
