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
	// A connection's turn ends after turnTime or turnSteps: a read is fast, but may start a handler.
	// Each read is one step, plus one for every stepBytes that must be decoded.
	turnTime  = 500 * time.Microsecond
	turnSteps = 16
	stepBytes = 4 << 10
	// Each Prefer lets one call of callBytes skip the queue, and up to maxCredit such calls accumulate.
	// A read costs at least minRead, because a tiny HTTP/2 call still takes four reads.
	callBytes = 1 << 10
	maxCredit = 16
	minRead   = 128
	// maxPrioritySlots is the number of priority slots for each host.
	maxPrioritySlots = 64
)

// Conn is a connection in a Conns. After a read it waits in an IdleQueue before it returns the bytes.
// Nothing more is read meanwhile, so a flood backs up to its sender.
type Conn struct {
	net.Conn
	set              *Conns
	host             string
	hasSlot, removed bool         // guarded by set.mu
	lastRead         atomic.Int64 // in Unix nanoseconds

	queue                atomic.Pointer[IdleQueue]
	freeBytes, freeCalls atomic.Int64 // credit from Prefer
	queued               atomic.Bool

	mu        sync.Mutex // held while waiting, so that a connection has one position in the queue
	turnStart time.Time  // of the current turn
	steps     int        // in the current turn
}

// Read implements net.Conn. The end of the connection waits too, because it causes work.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.lastRead.Store(time.Now().UnixNano())
	}
	if c.queue.Load() != nil && !errors.Is(err, os.ErrDeadlineExceeded) && c.freeBytes.Add(-int64(max(n, minRead))) < 0 {
		c.freeBytes.Store(0)
		c.wait(1 + n/stepBytes)
	}
	return n, err
}

// ChargeCall charges an HTTP call to the credit of c. Without credit, the next read waits. A pipelined call
// also waits itself, because one read may have brought dozens.
func (c *Conn) ChargeCall(pipelined bool) {
	if c.freeCalls.Add(-1) >= 0 {
		return
	}
	c.freeCalls.Add(1)
	c.freeBytes.Store(0)
	if pipelined {
		c.Wait()
	}
}

// Wait blocks until it is the turn of c.
func (c *Conn) Wait() { c.wait(1) }

// IsQueued reports whether c is queued, in which case its peer may have sent bytes that are not read yet.
func (c *Conn) IsQueued() bool { return c.queued.Load() }

func (c *Conn) wait(steps int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.steps += steps
	if c.steps >= turnSteps || time.Since(c.turnStart) > turnTime {
		c.queued.Store(true)
		defer c.queued.Store(false)
		c.queue.Load().Wait()
		c.turnStart, c.steps = time.Now(), 0
	}
}

// TakePrioritySlot takes one of its host's priority slots until c closes, and reports whether c has one. Without
// this limit, one renewal on each of thousands of connections would be a flood with priority.
func (c *Conn) TakePrioritySlot() bool {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	if !c.hasSlot && !c.removed && c.set.slots[c.host] < maxPrioritySlots {
		c.hasSlot = true
		c.set.slots[c.host]++
	}
	return c.hasSlot
}

// Prefer marks c as a holder's connection. Its next call skips the queue, and later calls wait only
// behind other holders.
func (c *Conn) Prefer() {
	if c.freeBytes.Load() < maxCredit*callBytes {
		c.freeBytes.Add(callBytes)
	}
	if c.freeCalls.Load() < maxCredit {
		c.freeCalls.Add(1)
	}
	c.queue.Store(c.set.holders)
}

// Close closes the connection and removes it from its Conns.
func (c *Conn) Close() error {
	c.set.mu.Lock()
	c.set.remove(c)
	c.set.mu.Unlock()
	return c.Conn.Close()
}
