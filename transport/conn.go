package transport

import (
	"net"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
	"github.com/raftlease/raftlease/transport/secure"
)

// peeked is a connection whose first byte has already been read.
type peeked struct {
	*admission.Conn
	first []byte
	peer  secure.Peer
}

// Peer returns the authenticated peer.
func (c *peeked) Peer() secure.Peer { return c.peer }

// Read implements net.Conn.
func (c *peeked) Read(b []byte) (int, error) {
	if len(c.first) > 0 && len(b) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}

// outbound is a Raft connection that this node opened. Raft pools such connections, the one for votes
// perhaps for months. A vote must not fail because the peer has closed an idle connection, so one that
// has been idle for a while is replaced before the next request.
type outbound struct {
	to    string // the id of the member
	dial  func() (net.Conn, error)
	idle  time.Duration // shorter than that of the other side
	ended func()
	extra func() time.Duration // see RaftConfig.Extra

	mu       sync.Mutex // guards the fields below; not held over a read, write or dial
	conn     net.Conn
	atRest   bool      // the last request was answered; else part of one was sent
	used     time.Time // for the last answer
	deadline time.Time
	closed   bool
}

// rested reports whether c has been at rest for longer than d.
func (c *outbound) rested(d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.atRest && time.Since(c.used) > d
}

func (c *outbound) current() net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn
}

// Read implements net.Conn.
func (c *outbound) Read(b []byte) (int, error) {
	n, err := c.current().Read(b)
	if n > 0 {
		c.mu.Lock()
		c.atRest, c.used = true, time.Now()
		c.mu.Unlock()
	}
	return n, err
}

// largeWrite is the size from which a write extends the deadline.
const largeWrite = 4 << 10

// Write implements net.Conn.
func (c *outbound) Write(b []byte) (int, error) {
	c.mu.Lock()
	// Not within a request, however slow: the other side would take the rest of it
	// for a request of its own.
	stale := c.atRest && time.Since(c.used) > c.idle
	c.atRest = false
	if !c.deadline.IsZero() && len(b) >= largeWrite { // the kernel takes the bytes long before they arrive
		c.deadline = c.deadline.Add(transferTime(len(b)))
		c.conn.SetDeadline(c.deadline)
	}
	c.mu.Unlock()
	if stale {
		if err := c.replace(); err != nil {
			return 0, err
		}
	}
	return c.current().Write(b)
}

func (c *outbound) replace() error {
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
func (c *outbound) Close() error {
	c.mu.Lock()
	c.closed = true
	conn := c.conn
	c.mu.Unlock()
	c.ended()
	return conn.Close()
}

// LocalAddr implements net.Conn.
func (c *outbound) LocalAddr() net.Addr { return c.current().LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *outbound) RemoteAddr() net.Addr { return c.current().RemoteAddr() }

// SetDeadline implements net.Conn. raft sets no other deadline.
func (c *outbound) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(c.extra())
	}
	c.mu.Lock()
	c.deadline = t
	conn := c.conn
	c.mu.Unlock()
	return conn.SetDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *outbound) SetReadDeadline(t time.Time) error { return c.SetDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (c *outbound) SetWriteDeadline(t time.Time) error { return c.SetDeadline(t) }
