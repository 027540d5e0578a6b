package compare

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/raftlease/raftlease/transport"
)

// everywhere cuts the connections to all addresses.
const everywhere = "*"

// wires is the network of a child process. It is a transport.Network whose
// outgoing connections can be cut, by address.
type wires struct {
	transport.Network

	mu     sync.Mutex
	gone   map[string]bool
	mended chan struct{} // closed and replaced by mend
	conns  map[*wire]struct{}
}

// wire is an outgoing connection.
type wire struct {
	net.Conn
	of *wires
	to string
}

func newWires() *wires {
	return &wires{Network: transport.TCP(), gone: map[string]bool{}, mended: make(chan struct{}), conns: map[*wire]struct{}{}}
}

// Dial implements transport.Network.
func (w *wires) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return w.connect(ctx, addr, func() (net.Conn, error) { return w.Network.Dial(ctx, addr) })
}

// dialAny is Dial for the driver of a database.
func (w *wires) dialAny(ctx context.Context, network, addr string) (net.Conn, error) {
	return w.connect(ctx, addr, func() (net.Conn, error) { return new(net.Dialer).DialContext(ctx, network, addr) })
}

// connect waits while the connection is cut, as if packets were dropped.
func (w *wires) connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error) {
	for {
		w.mu.Lock()
		cut, mended := w.isCut(addr), w.mended
		w.mu.Unlock()
		if !cut {
			break
		}
		select {
		case <-mended:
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
	out := &wire{Conn: c, of: w, to: addr}
	w.conns[out] = struct{}{}
	return out, nil
}

// isCut needs w.mu.
func (w *wires) isCut(addr string) bool { return w.gone[addr] || w.gone[everywhere] }

// Close implements net.Conn.
func (c *wire) Close() error {
	c.of.mu.Lock()
	delete(c.of.conns, c)
	c.of.mu.Unlock()
	return c.Conn.Close()
}

// cut ends the connections to these addresses and makes none until mend.
func (w *wires) cut(addrs ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, addr := range addrs {
		w.gone[addr] = true
	}
	for c := range w.conns {
		if w.isCut(c.to) {
			c.Conn.Close()
		}
	}
}

func (w *wires) mend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.gone)
	close(w.mended)
	w.mended = make(chan struct{})
}
