package link

import (
	"context"
	"encoding/binary"
	"runtime"
	"time"
)

const (
	// maxQueued is the number of bytes that wait to be written, above which a request or an
	// answer waits before it is added.
	maxQueued = 1 << 20
	// small is what fits into the empty buffer of any connection.
	small = 2 << 10

	// A connection is busy if it has busyCalls calls in flight and its writer wrote within busyInterval.
	busyCalls    = 4
	busyInterval = time.Millisecond
)

// put queues a frame for the writer. c.mu is held.
func (c *Conn) put(kind byte, id uint64, payload []byte) {
	c.enqueue(kind, id, payload)
	c.wake.Signal()
}

// putAlone is put for the frame of the only call that is under way. Nothing would gather behind it, and
// the other side has read what came before, so this goroutine writes a small one itself: to wake the
// writer takes as long as the way over loopback. c.mu is held, but not meanwhile.
func (c *Conn) putAlone(kind byte, id uint64, payload []byte) {
	c.enqueue(kind, id, payload)
	if !c.busy && len(c.queue) <= small {
		c.flush()
	}
	if len(c.queue) > 0 || c.err != nil {
		c.wake.Signal()
	}
}

func (c *Conn) enqueue(kind byte, id uint64, payload []byte) {
	c.queue = binary.BigEndian.AppendUint32(c.queue, uint32(len(payload)))
	c.queue = binary.BigEndian.AppendUint64(append(c.queue, kind), id)
	c.queue = append(c.queue, payload...)
	if c.cfg.Unread != nil && len(c.queue) > small {
		if c.unread == nil {
			c.unread = c.cfg.Unread.Begin(func() { c.conn.Close() })
		}
		c.unread.Add(frameHead + len(payload))
	}
	c.startTicks()
}

// full reports whether a frame has to wait for room in the queue. c.mu is held.
func (c *Conn) full() bool { return len(c.queue) >= maxQueued && c.err == nil }

// awaitRoom waits until the queue has room, c is over or ctx ends.
func (c *Conn) awaitRoom(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.full() && ctx.Err() == nil {
		if c.room == nil {
			c.room = make(chan struct{})
		}
		room := c.room
		c.mu.Unlock()
		select {
		case <-room:
		case <-c.over:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
}

// write writes what has gathered in the queue. It returns when c is over and nobody writes.
func (c *Conn) write() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var wrote time.Time
	for c.awaitFrames() {
		if len(c.calls)+len(c.running) >= busyCalls && len(c.queue) < small && time.Since(wrote) < busyInterval {
			c.yield()
		}
		if !c.busy && len(c.queue) > 0 && c.err == nil { // which may have changed during yield
			c.flush()
			wrote = time.Now()
		}
	}
	if c.unread != nil {
		c.unread.Done()
	}
}

// awaitFrames waits until nobody writes and there is something to write. It returns false instead when
// nobody writes and c is over. c.mu is held, but not meanwhile.
func (c *Conn) awaitFrames() bool {
	for c.busy || len(c.queue) == 0 && c.err == nil {
		c.wake.Wait()
	}
	return c.err == nil
}

// yield lets more frames gather. Go runs a goroutine that was just woken ahead of the callers that are about
// to add their frames, so the writer would make a system call for almost every frame. Yielding is slow in a
// process that is short of CPU, so only a busy connection does it. c.mu is held, but not meanwhile.
func (c *Conn) yield() {
	c.mu.Unlock()
	defer c.mu.Lock()
	runtime.Gosched()
}

// flush writes the queue. c.mu is held, but not meanwhile.
func (c *Conn) flush() {
	b, unread := c.queue, c.unread
	c.queue, c.spare, c.unread, c.busy = c.spare[:0], nil, nil, true
	c.offset += uint64(len(b))
	if c.room != nil {
		close(c.room)
		c.room = nil
	}
	c.mu.Unlock()
	n, err := c.conn.Write(b)
	if unread != nil {
		unread.Done()
	}
	c.mu.Lock()
	c.busy = false
	if err != nil {
		c.offset -= uint64(len(b) - n)
		c.fail(err)
	}
	if cap(b) <= c.cfg.MaxRequest {
		c.spare = b
	}
}
