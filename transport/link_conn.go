package transport

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A frame is: length of the payload (4 bytes), kind (1), id of the call (8),
// payload. The kinds' numbers are part of the wire format.
const (
	frameRequest = 1
	frameAnswer  = 2
	frameFailed  = 3 // handled, but there is no answer; the payload says why
	frameCancel  = 4 // the caller gave up
	framePing    = 5
	framePong    = 6
	frameBye     = 7 // what has no answer by now was not handled and will not be

	frameHead = 13
)

const (
	// maxFrame is the largest payload. It has to pass within the time that a
	// silent member is allowed.
	maxFrame = 4 << 20
	// maxRequest is the largest one: an operation with the data of a lease.
	maxRequest = 128 << 10
	// maxQueued is the number of bytes that wait to be written, above which a
	// caller or a handler waits before it adds a frame.
	maxQueued = 1 << 20
	// maxCalls is the number of unanswered calls on a connection. Every waiting
	// acquire is one.
	maxCalls = 1 << 16
	// keepBuffer is the largest write buffer that is kept for later.
	keepBuffer = 64 << 10

	// linkTick is how often a connection in use is looked at: after one interval
	// without a byte from the other side it is asked, after three it is given up.
	linkTick = 750 * time.Millisecond
	// byeTimeout is how long the other side may take to read the last answers.
	byeTimeout = time.Second
)

// linkConn is one connection of a Link. The side that dialled it calls, the
// other side handles.
//
// One goroutine reads and one writes. The reader never waits for the writer: if
// it did on both sides, two full buffers would stop both for ever.
type linkConn struct {
	link   *Link
	peer   string
	conn   net.Conn
	heard  atomic.Bool        // something since the last tick
	ctx    context.Context    // of the handlers; nil on the side that calls
	cancel context.CancelFunc // of ctx

	mu     sync.Mutex
	wake   sync.Cond     // the writer: queue or err changed
	over   chan struct{} // closed with err
	err    error         // why the connection is over; nil before
	queue  []byte        // frames to be written
	offset uint64        // of queue in the stream: all before it has left
	room   chan struct{} // closed when queue was taken; nil while nobody waits for that
	busy   bool          // the writer writes
	ticks  *time.Timer   // nil while the connection is idle
	silent int           // ticks without a byte

	calls   map[uint64]*linkCall          // unanswered; nil for one that was given up
	bye     bool                          // the other side handles no more
	running map[uint64]context.CancelFunc // handlers, by call
	closing bool                          // handle nothing new
}

func newLinkConn(l *Link, peer string, conn net.Conn) *linkConn {
	c := &linkConn{link: l, peer: peer, conn: conn, over: make(chan struct{})}
	c.wake.L = &c.mu
	return c
}

// run serves c until it is over. ended is called before the callers learn of it.
func (c *linkConn) run(ended func()) {
	defer c.link.wg.Done()
	written := make(chan struct{})
	go func() {
		defer close(written)
		c.write()
	}()
	err := c.read()
	c.mu.Lock()
	c.fail(err)
	c.mu.Unlock()
	<-written
	if errors.Is(err, errFrame) {
		c.link.mux.refused(c.conn, c.peer, err)
	}
	c.link.cfg.Logger.Debug("link ended", "node", c.peer, "addr", c.conn.RemoteAddr(), "err", c.err)
	ended()
	c.link.mu.Lock()
	delete(c.link.conns, c)
	c.link.mu.Unlock()
	c.abandon()
}

// fail ends c for the first reason given. c.mu is held.
func (c *linkConn) fail(err error) {
	if c.err != nil {
		return
	}
	c.err = err
	close(c.over)
	c.wake.Signal()
	if c.ticks != nil {
		c.ticks.Stop()
	}
	if c.cancel != nil {
		c.cancel()
	}
	c.conn.Close()
}

// put queues a frame. c.mu is held.
func (c *linkConn) put(kind byte, id uint64, payload []byte) {
	c.queue = binary.BigEndian.AppendUint32(c.queue, uint32(len(payload)))
	c.queue = binary.BigEndian.AppendUint64(append(c.queue, kind), id)
	c.queue = append(c.queue, payload...)
	if !c.busy {
		c.wake.Signal()
	}
	if c.ticks == nil {
		c.silent = 0
		c.ticks = time.AfterFunc(linkTick, c.tick)
	}
}

// wait waits until the queue has room, c is over or done is closed. c.mu is
// held, but not meanwhile.
func (c *linkConn) wait(done <-chan struct{}) {
	for len(c.queue) >= maxQueued && c.err == nil {
		if c.room == nil {
			c.room = make(chan struct{})
		}
		room := c.room
		c.mu.Unlock()
		select {
		case <-room:
		case <-c.over:
		case <-done:
			c.mu.Lock()
			return
		}
		c.mu.Lock()
	}
}

// write writes what has gathered in the queue while it was writing.
func (c *linkConn) write() {
	var spare []byte
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		for len(c.queue) == 0 && c.err == nil {
			c.wake.Wait()
		}
		if c.err != nil {
			return
		}
		b := c.queue
		c.queue, c.busy = spare[:0], true
		c.offset += uint64(len(b))
		if c.room != nil {
			close(c.room)
			c.room = nil
		}
		c.mu.Unlock()
		n, err := c.conn.Write(b)
		c.mu.Lock()
		c.busy = false
		if err != nil {
			c.offset -= uint64(len(b) - n)
			c.fail(err)
			return
		}
		if spare = b; cap(b) > keepBuffer {
			spare = nil
		}
	}
}

// Read implements io.Reader: it notes that the other side is there.
func (c *linkConn) Read(b []byte) (int, error) {
	n, err := c.conn.Read(b)
	if n > 0 {
		c.heard.Store(true)
	}
	return n, err
}

// read takes frames until it cannot.
func (c *linkConn) read() error {
	r := bufio.NewReaderSize(c, 16<<10)
	var head [frameHead]byte
	for {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		size, kind, id := binary.BigEndian.Uint32(head[:]), head[4], binary.BigEndian.Uint64(head[5:])
		if most := c.longest(kind); size > most {
			return fmt.Errorf("%w: frame of kind %d with %d bytes, want at most %d", errFrame, kind, size, most)
		}
		payload := make([]byte, size)
		if _, err := io.ReadFull(r, payload); err != nil {
			return err
		}
		if err := c.take(kind, id, payload); err != nil {
			return err
		}
	}
}

// errFrame marks what no member sends.
var errFrame = errors.New("not a member's message")

// longest returns how long a frame of this kind may be that comes here.
func (c *linkConn) longest(kind byte) uint32 {
	switch {
	case (kind == frameRequest || kind == frameCancel) && c.running != nil: // a withdrawn request is a cancellation
		return uint32(c.link.largest)
	case (kind == frameAnswer || kind == frameFailed) && c.calls != nil:
		return maxFrame
	}
	return 0
}

// take acts on a frame.
func (c *linkConn) take(kind byte, id uint64, payload []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case kind == framePing:
		if len(c.queue) < maxQueued { // else there is enough to be heard
			c.put(framePong, 0, nil)
		}
	case kind == framePong:
	case kind == frameRequest && c.running != nil:
		return c.begin(id, payload)
	case kind == frameCancel && c.running != nil:
		if cancel := c.running[id]; cancel != nil {
			cancel()
		}
	case kind == frameAnswer && c.calls != nil:
		c.answered(id, linkAnswer{payload: payload})
	case kind == frameFailed && c.calls != nil:
		c.answered(id, linkAnswer{err: errors.New(string(payload))})
	case kind == frameBye && c.calls != nil:
		c.bye = true
		return errBye
	default:
		return fmt.Errorf("%w: unexpected frame of kind %d", errFrame, kind)
	}
	return nil
}

var errBye = errors.New("the member is stopping")

// tick looks whether the other side is still there. An idle connection is left
// alone. Intervals are counted instead of time, so that a process which was
// paused does not take its own pause for the silence of the others.
func (c *linkConn) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
		return
	case len(c.calls)+len(c.running)+len(c.queue) == 0 && !c.busy:
		c.ticks = nil
		return
	case c.heard.Swap(false):
		c.silent = 0
	default:
		c.silent++
	}
	switch c.silent {
	case 1:
		c.put(framePing, 0, nil)
	case 3:
		c.fail(fmt.Errorf("silent for %v", 3*linkTick))
		return
	}
	c.ticks.Reset(linkTick)
}

// close ends c: at once on the side that calls; after the last answers on the
// other.
func (c *linkConn) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running == nil {
		c.fail(net.ErrClosed)
		return
	}
	c.closing = true
	c.cancel()
	c.leave()
}
