package transport

import (
	"net"
	"sync"
	"time"
)

// outboundConn is a Raft connection that this node opened. Raft pools such connections, and a connection that carries
// only votes may be idle for months. A vote must not fail because the peer has closed an idle connection. So a
// connection that has been idle for idleTimeout is replaced before the next request.
type outboundConn struct {
	peerID       string // the peer's server ID
	dial         func() (net.Conn, error)
	idleTimeout  time.Duration // shorter than the peer's idle timeout
	onClose      func()
	extraTimeout func() time.Duration // see RaftConfig.Extra

	mu              sync.Mutex // guards the fields below; not held over a read, write or dial
	conn            net.Conn
	betweenRequests bool      // false from the start of a request until its response
	lastUsed        time.Time // when the last response arrived
	deadline        time.Time
	closed          bool
}

// idleFor reports whether c has had no request in flight for longer than d.
func (c *outboundConn) idleFor(d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.betweenRequests && time.Since(c.lastUsed) > d
}

func (c *outboundConn) currentConn() net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn
}

// Read implements net.Conn.
func (c *outboundConn) Read(b []byte) (int, error) {
	n, err := c.currentConn().Read(b)
	if n > 0 {
		c.mu.Lock()
		c.betweenRequests, c.lastUsed = true, time.Now()
		c.mu.Unlock()
	}
	return n, err
}

// A write of at least largeWriteSize bytes extends the deadline by its transfer time.
const largeWriteSize = 4 << 10

// Write implements net.Conn.
func (c *outboundConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	// Never reconnect in the middle of a request, even a slow one: the peer would parse the remainder as a new request.
	stale := c.betweenRequests && time.Since(c.lastUsed) > c.idleTimeout
	c.betweenRequests = false
	if !c.deadline.IsZero() && len(b) >= largeWriteSize { // the kernel accepts the bytes long before they arrive
		c.deadline = c.deadline.Add(transferTime(len(b)))
		c.conn.SetDeadline(c.deadline)
	}
	c.mu.Unlock()
	if stale {
		if err := c.reconnect(); err != nil {
			return 0, err
		}
	}
	return c.currentConn().Write(b)
}

func (c *outboundConn) reconnect() error {
	conn, err := c.dial()
	if err != nil {
		return err
	}
	c.mu.Lock()
	old, closed, deadline := c.conn, c.closed, c.deadline
	if !closed {
		c.conn = conn
	}
	c.mu.Unlock()
	if closed {
		conn.Close()
		return net.ErrClosed
	}
	old.Close()
	return conn.SetDeadline(deadline)
}

// Close implements net.Conn.
func (c *outboundConn) Close() error {
	c.mu.Lock()
	c.closed = true
	conn := c.conn
	c.mu.Unlock()
	c.onClose()
	return conn.Close()
}

// LocalAddr implements net.Conn.
func (c *outboundConn) LocalAddr() net.Addr { return c.currentConn().LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *outboundConn) RemoteAddr() net.Addr { return c.currentConn().RemoteAddr() }

// SetDeadline implements net.Conn. The Raft library never sets separate read and write deadlines.
func (c *outboundConn) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(c.extraTimeout())
	}
	c.mu.Lock()
	c.deadline = t
	conn := c.conn
	c.mu.Unlock()
	return conn.SetDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *outboundConn) SetReadDeadline(t time.Time) error { return c.SetDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (c *outboundConn) SetWriteDeadline(t time.Time) error { return c.SetDeadline(t) }
