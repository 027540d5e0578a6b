package waiting

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/transport"
)

// stallingNetwork can stall the connections that it has dialed. They then deliver each write late, even after Close, as
// a proxy does.
type stallingNetwork struct {
	transport.Network
	delay   time.Duration
	stalled atomic.Bool // applies to the connections that were dialed before it was set
}

func (n *stallingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil || n.stalled.Load() {
		return conn, err
	}
	return &stallingConn{Conn: conn, delay: n.delay, stalled: &n.stalled}, nil
}

type stallingConn struct {
	net.Conn
	delay   time.Duration
	stalled *atomic.Bool
	mu      sync.Mutex
	pending [][]byte
}

func (c *stallingConn) Write(b []byte) (int, error) {
	if !c.stalled.Load() {
		return c.Conn.Write(b)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = append(c.pending, bytes.Clone(b))
	time.AfterFunc(c.delay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		_ = c.SetWriteDeadline(time.Time{})
		_, _ = c.Conn.Write(c.pending[0])
		c.pending = c.pending[1:]
	})
	return len(b), nil
}

func (c *stallingConn) Close() error {
	if !c.stalled.Load() {
		return c.Conn.Close()
	}
	time.AfterFunc(c.delay, func() { _ = c.Conn.Close() })
	return c.SetReadDeadline(time.Now())
}
