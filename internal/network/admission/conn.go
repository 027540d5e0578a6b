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
	// A connection must queue again after it has run for turnDuration or stepsPerTurn steps. Time alone is not enough:
	// a read is fast, but may start a handler. Each read counts as one step, plus one step for every bytesPerStep that
	// must be decoded.
	turnDuration = 500 * time.Microsecond
	stepsPerTurn = 16
	bytesPerStep = 4 << 10
	// Each call of Prefer gives credit for one call of creditBytesPerCall bytes to skip the queue. Credit accumulates
	// for up to maxCreditCalls calls. Each read is charged at least minReadCost bytes, because even a tiny HTTP/2 call
	// takes four reads.
	creditBytesPerCall = 1 << 10
	maxCreditCalls     = 16
	minReadCost        = 128
	// maxPrioritySlots is the number of priority slots for each host.
	maxPrioritySlots = 64
)

// Conn is a connection that belongs to a Conns set. After each read, it waits in an IdleQueue before it returns the
// bytes. Nothing more is read meanwhile, so TCP flow control slows down the sender of a flood.
type Conn struct {
	net.Conn
	set                      *Conns
	host                     string
	hasPrioritySlot, removed bool         // guarded by set.mu
	lastRead                 atomic.Int64 // in Unix nanoseconds

	queue                    atomic.Pointer[IdleQueue]
	creditBytes, creditCalls atomic.Int64 // how much may skip the queue; see Prefer
	queued                   atomic.Bool

	mu          sync.Mutex // held while waiting, so that a connection has one position in the queue
	turnStart   time.Time  // when the current turn began
	stepsInTurn int        // steps used in the current turn
}

// Read implements net.Conn. EOF and other connection errors also wait in the queue, because closing a connection causes
// work.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.lastRead.Store(time.Now().UnixNano())
	}
	if c.queue.Load() != nil && !errors.Is(err, os.ErrDeadlineExceeded) && c.creditBytes.Add(-int64(max(n, minReadCost))) < 0 {
		c.creditBytes.Store(0)
		c.waitForTurn(1 + n/bytesPerStep)
	}
	return n, err
}

// ChargeCall deducts one HTTP call from the credit of c. If no credit is left, the next read waits in the queue. A
// pipelined call without credit waits immediately, because one read may have delivered dozens of calls.
func (c *Conn) ChargeCall(pipelined bool) {
	if c.creditCalls.Add(-1) >= 0 {
		return
	}
	c.creditCalls.Add(1)
	c.creditBytes.Store(0)
	if pipelined {
		c.Wait()
	}
}

// Wait blocks until it is the turn of c.
func (c *Conn) Wait() { c.waitForTurn(1) }

// IsQueued reports whether c is queued, in which case its peer may have sent bytes that are not read yet.
func (c *Conn) IsQueued() bool { return c.queued.Load() }

func (c *Conn) waitForTurn(steps int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stepsInTurn += steps
	if c.stepsInTurn >= stepsPerTurn || time.Since(c.turnStart) > turnDuration {
		c.queued.Store(true)
		defer c.queued.Store(false)
		c.queue.Load().Wait()
		c.turnStart, c.stepsInTurn = time.Now(), 0
	}
}

// TakePrioritySlot reserves one of the host's priority slots for c until c closes, and reports whether c has a slot.
// Without this limit, a host could get priority for a flood by renewing once on each of thousands of connections.
func (c *Conn) TakePrioritySlot() bool {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	if !c.hasPrioritySlot && !c.removed && c.set.prioritySlotsByHost[c.host] < maxPrioritySlots {
		c.hasPrioritySlot = true
		c.set.prioritySlotsByHost[c.host]++
	}
	return c.hasPrioritySlot
}

// Prefer marks c as a holder's connection. Its next call skips the queue, and later calls wait only
// behind other holders.
func (c *Conn) Prefer() {
	if c.creditBytes.Load() < maxCreditCalls*creditBytesPerCall {
		c.creditBytes.Add(creditBytesPerCall)
	}
	if c.creditCalls.Load() < maxCreditCalls {
		c.creditCalls.Add(1)
	}
	c.queue.Store(c.set.holderQueue)
}

// Close closes the connection and removes it from its Conns.
func (c *Conn) Close() error {
	c.set.mu.Lock()
	c.set.remove(c)
	c.set.mu.Unlock()
	return c.Conn.Close()
}
