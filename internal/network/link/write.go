package link

import (
	"context"
	"encoding/binary"
	"runtime"
	"time"
)

const (
	// maxQueuedBytes is the capacity of the write queue. Requests and responses wait while the queue is this large.
	maxQueuedBytes = 1 << 20
	// smallWriteSize is a write size, in bytes, that fits into the empty send buffer of any connection.
	smallWriteSize = 2 << 10

	// A connection is busy if it has busyCalls calls in flight and its writer wrote within busyInterval.
	busyCalls    = 4
	busyInterval = time.Millisecond
)

// queueFrame queues a frame and wakes the writer. c.mu must be held.
func (c *Conn) queueFrame(kind byte, id uint64, payload []byte) {
	c.appendFrame(kind, id, payload)
	c.wakeWriter.Signal()
}

// sendFrameNow sends a frame of the only call in flight. If the frame is small, the calling goroutine writes it
// directly, because waking the writer would take as long as the transfer over loopback. There are no other frames to
// batch, and the write cannot block because the peer has read all earlier frames. c.mu must be held; it is released
// during the write.
func (c *Conn) sendFrameNow(kind byte, id uint64, payload []byte) {
	c.appendFrame(kind, id, payload)
	if !c.writing && len(c.writeQueue) <= smallWriteSize {
		c.flush()
	}
	if len(c.writeQueue) > 0 || c.err != nil {
		c.wakeWriter.Signal()
	}
}

func (c *Conn) appendFrame(kind byte, id uint64, payload []byte) {
	c.writeQueue = binary.BigEndian.AppendUint32(c.writeQueue, uint32(len(payload)))
	c.writeQueue = binary.BigEndian.AppendUint64(append(c.writeQueue, kind), id)
	c.writeQueue = append(c.writeQueue, payload...)
	if c.cfg.Unread != nil && len(c.writeQueue) > smallWriteSize {
		if c.unreadShare == nil {
			c.unreadShare = c.cfg.Unread.Begin(func() { c.conn.Close() })
		}
		c.unreadShare.Add(frameHeaderSize + len(payload))
	}
	c.startLivenessChecks()
}

// queueFull reports whether a frame must wait for space in the queue. c.mu must be held.
func (c *Conn) queueFull() bool { return len(c.writeQueue) >= maxQueuedBytes && c.err == nil }

// awaitQueueSpace blocks until the queue has space, c ends or ctx ends.
func (c *Conn) awaitQueueSpace(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.queueFull() && ctx.Err() == nil {
		if c.queueFlushed == nil {
			c.queueFlushed = make(chan struct{})
		}
		dequeued := c.queueFlushed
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
		if len(c.calls)+len(c.runningHandlers) >= busyCalls && len(c.writeQueue) < smallWriteSize && time.Since(lastWrite) < busyInterval {
			c.yieldToCallers()
		}
		if !c.writing && len(c.writeQueue) > 0 && c.err == nil { // check again, because yieldToCallers releases the lock
			c.flush()
			lastWrite = time.Now()
		}
	}
	if c.unreadShare != nil {
		c.unreadShare.Done()
	}
}

// awaitFrames blocks until no write is in progress, and either frames are queued or c has ended. It returns false
// if c has ended. c.mu must be held; it is released while waiting.
func (c *Conn) awaitFrames() bool {
	for c.writing || (len(c.writeQueue) == 0 && c.err == nil) {
		c.wakeWriter.Wait()
	}
	return c.err == nil
}

// yieldToCallers lets other goroutines queue more frames before the next write. Go schedules the newly woken writer
// ahead of the callers that are about to add frames, so the writer would otherwise make a system call for almost every
// frame. Yielding is slow in a process that is short of CPU, so only a busy connection yields. c.mu must be held; it is
// released temporarily.
func (c *Conn) yieldToCallers() {
	c.mu.Unlock()
	defer c.mu.Lock()
	runtime.Gosched()
}

// flush writes the queue. c.mu must be held; it is released during the write.
func (c *Conn) flush() {
	b, unread := c.writeQueue, c.unreadShare
	c.writeQueue, c.spareBuffer, c.unreadShare, c.writing = c.spareBuffer[:0], nil, nil, true
	c.queueOffset += uint64(len(b))
	if c.queueFlushed != nil {
		close(c.queueFlushed)
		c.queueFlushed = nil
	}
	c.mu.Unlock()
	n, err := c.conn.Write(b)
	if unread != nil {
		unread.Done()
	}
	c.mu.Lock()
	c.writing = false
	if err != nil {
		c.queueOffset -= uint64(len(b) - n)
		c.fail(err)
	}
	if cap(b) <= c.cfg.MaxRequest {
		c.spareBuffer = b
	}
}
