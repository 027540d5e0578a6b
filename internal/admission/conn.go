package admission

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A connection waits in line again after turn, or after so many steps: a read takes no time,
	// but may start a handler. A long read is a further step for each stepBytes, which have to be decoded.
	turn      = 500 * time.Microsecond
	steps     = 16
	stepBytes = 4 << 10
	// Prefer saves credit bytes from waiting, which is about one call; they add up to mostCredit. So
	// a renewal now and then does not pay for a flood. A read costs leastRead at least: a call
	// over HTTP/2 may have few bytes, but takes four reads.
	credit     = 1 << 10
	mostCredit = 16 << 10
	leastRead  = 128
)

// Paced is a connection that waits in a Line with what it has read. Meanwhile nothing more is
// read, so a flood backs up to its sender.
type Paced struct {
	net.Conn
	line    atomic.Pointer[Line]
	holders *Line
	counted *Conn        // Conn, if it is one
	free    atomic.Int64 // bytes that need not wait
	calls   atomic.Int32 // the same in calls over HTTP
	waits   atomic.Bool

	mu    sync.Mutex // held while it waits: a connection has one place in line
	began time.Time  // its latest turn
	steps int        // in that
}

// Pace returns conn as one that waits in l, and in holders once it was preferred.
func (l *Line) Pace(conn net.Conn, holders *Line) *Paced {
	c := &Paced{Conn: conn, holders: holders}
	c.counted, _ = conn.(*Conn)
	c.line.Store(l)
	return c
}

// Read implements net.Conn. The end of the connection waits too, since it makes work.
func (c *Paced) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.line.Load() != nil && !errors.Is(err, os.ErrDeadlineExceeded) && c.free.Add(-int64(max(n, leastRead))) < 0 {
		c.free.Store(0)
		c.wait(1 + n/stepBytes)
	}
	return n, err
}

// Call counts a call over HTTP. Unless c has earned it, the next read waits. With pipelined the call
// itself does: one read may have brought dozens.
func (c *Paced) Call(pipelined bool) {
	if c.calls.Add(-1) >= 0 {
		return
	}
	c.calls.Add(1)
	if c.free.Store(0); pipelined {
		c.Wait()
	}
}

// Wait returns when it is the turn of c.
func (c *Paced) Wait() { c.wait(1) }

// Waits reports whether c is held up: its peer may have said something that is not read yet.
func (c *Paced) Waits() bool { return c.waits.Load() }

// wait is Wait for so many steps.
func (c *Paced) wait(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.steps += n; c.steps >= steps || time.Since(c.began) > turn {
		c.waits.Store(true)
		defer c.waits.Store(false)
		c.line.Load().Wait()
		c.began, c.steps = time.Now(), 0
	}
}

// Seat reports whether c, a holder's connection, is among the first mostSeats of its origin that asked and
// are still open. Only those are to be preferred: one call on each of thousands would be a flood too (G8).
func (c *Paced) TakeSlot() bool { return c.counted == nil || c.counted.seat() }

// Prefer takes c for a holder's: its next call is read at once, further ones wait only behind
// other holders, and its Conns spare it.
func (c *Paced) Prefer() {
	if c.free.Load() < mostCredit {
		c.free.Add(credit)
	}
	if c.calls.Load() < mostCredit/credit {
		c.calls.Add(1)
	}
	c.line.Store(c.holders)
	if c.counted != nil {
		c.counted.holds.Store(true)
	}
}
