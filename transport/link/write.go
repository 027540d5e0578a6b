package link

import (
	"context"
	"encoding/binary"
	"runtime"
	"time"
)

const (
	// maxQueued is the size of the write queue, in bytes, at which a request or response must wait to be added.
	maxQueued = 1 << 20
	// smallWrite is a number of bytes that fits into the empty send buffer of any connection.
	smallWrite = 2 << 10

	// A connection is busy if it has busyCalls calls in flight and its writer wrote within busyInterval.
	busyCalls    = 4
	busyInterval = time.Millisecond
)

// queueFrame queues a frame and wakes the writer. c.mu must be held.
func (c *Conn) queueFrame(kind byte, id uint64, payload []byte) {
	c.appendFrame(kind, id, payload)
	c.wake.Signal()
}

// sendFrameNow is queueFrame for the only call in flight. No other frame would share the write, and the peer has
// read all earlier frames, so this goroutine writes a small frame itself. Waking the writer would take as long as
// the transfer over loopback. c.mu must be held; it is released during the write.
func (c *Conn) sendFrameNow(kind byte, id uint64, payload []byte) {
	c.appendFrame(kind, id, payload)
	if !c.writing && len(c.queue) <= smallWrite {
		c.flush()
	}
	if len(c.queue) > 0 || c.err != nil {
		c.wake.Signal()
	}
}

func (c *Conn) appendFrame(kind byte, id uint64, payload []byte) {
	c.queue = binary.BigEndian.AppendUint32(c.queue, uint32(len(payload)))
	c.queue = binary.BigEndian.AppendUint64(append(c.queue, kind), id)
	c.queue = append(c.queue, payload...)
	if c.cfg.Unread != nil && len(c.queue) > smallWrite {
		if c.unread == nil {
			c.unread = c.cfg.Unread.Begin(func() { c.conn.Close() })
		}
		c.unread.Add(frameHeaderSize + len(payload))
	}
	c.startLivenessChecks()
}

// queueFull reports whether a frame must wait for space in the queue. c.mu must be held.
func (c *Conn) queueFull() bool { return len(c.queue) >= maxQueued && c.err == nil }

// awaitQueueSpace blocks until the queue has space, c ends or ctx ends.
func (c *Conn) awaitQueueSpace(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.queueFull() && ctx.Err() == nil {
		if c.dequeued == nil {
			c.dequeued = make(chan struct{})
		}
		dequeued := c.dequeued
		c.mu.Unlock()
		select {
		case <-dequeued:
		case <-c.ended:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
}

// writeLoop writes the queued frames. It returns when c has ended and no write is in progress.
func (c *Conn) writeLoop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lastWrite time.Time
	for c.awaitFrames() {
		if len(c.calls)+len(c.running) >= busyCalls && len(c.queue) < smallWrite && time.Since(lastWrite) < busyInterval {
			c.yield()
		}
		if !c.writing && len(c.queue) > 0 && c.err == nil { // yield has released the lock
			c.flush()
			lastWrite = time.Now()
		}
	}
	if c.unread != nil {
		c.unread.Done()
	}
}

// awaitFrames blocks until no write is in progress, and either frames are queued or c has ended. It returns false
// if c has ended. c.mu must be held; it is released while waiting.
func (c *Conn) awaitFrames() bool {
	for c.writing || len(c.queue) == 0 && c.err == nil {
		c.wake.Wait()
	}
	return c.err == nil
}

// yield lets more frames accumulate. Go runs a goroutine that was just woken ahead of the callers that are about to
// add their frames, so the writer would make a system call for almost every frame. Yielding is slow in a process
// that is short of CPU, so only a busy connection does it. c.mu must be held; it is released temporarily.
func (c *Conn) yield() {
	c.mu.Unlock()
	defer c.mu.Lock()
	runtime.Gosched()
}

// flush writes the queue. c.mu must be held; it is released during the write.
func (c *Conn) flush() {
	b, unread := c.queue, c.unread
	c.queue, c.spare, c.unread, c.writing = c.spare[:0], nil, nil, true
	c.offset += uint64(len(b))
	if c.dequeued != nil {
		close(c.dequeued)
		c.dequeued = nil
	}
	c.mu.Unlock()
	n, err := c.conn.Write(b)
	if unread != nil {
		unread.Done()
	}
	c.mu.Lock()
	c.writing = false
	if err != nil {
		c.offset -= uint64(len(b) - n)
		c.fail(err)
	}
	if cap(b) <= c.cfg.MaxRequest {
		c.spare = b
	}
}
