package link

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
	"github.com/raftlease/raftlease/internal/async"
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
	// MaxAnswer is the size limit of a response, in bytes. A larger response fails the call.
	MaxAnswer = 4 << 20

	// tickPause is how often a connection in use is looked at: after one interval
	// without a byte from the other side it is asked, after three it is given up.
	tickPause = 750 * time.Millisecond
	// byeTimeout is how long the other side may take to read the last answers.
	byeTimeout = time.Second
)

// Config holds the limits of a Conn. Both sides need the same MaxCalls and MaxRequest.
type Config struct {
	MaxCalls   int // calls in flight
	MaxRequest int // bytes of one request
	// Unread is a budget, shared by many connections, for responses that their callers have not read.
	// When it is exceeded, the connection that is furthest behind is closed. If it is nil, responses
	// wait while 1 MiB is queued.
	Unread *admission.Bytes
	// Idle is the time without a call after which this side closes the connection. Zero means never.
	Idle time.Duration
	// AtOnce is a fast path for a request that arrives while no other is in flight. It returns the
	// response, or nil to pass the request to the Handler. It must not block or take a lock. It may be nil.
	AtOnce func(request []byte) (answer []byte)
	// Pace is called by the reader before each request and cancellation, and may block it. It may be nil.
	Pace func()
	// HeldUp reports whether Pace or the connection is delaying the reader. That time does not count as
	// silence of the peer. It may be nil.
	HeldUp func() bool
	// Extra returns how much longer the peer may be silent because one side is slow. It may be nil.
	Extra func() time.Duration
}

// Conn is the calling or the serving side of a link. It is safe for concurrent use.
//
// One goroutine reads and one writes. The calling side's reader never waits for a write: if both readers
// did, two full buffers would deadlock the connection.
type Conn struct {
	cfg      Config
	conn     net.Conn
	serves   bool            // else it calls
	heard    atomic.Bool     // something since the last tick
	handle   Handler         // nil on the side that calls
	ctx      context.Context // of their tasks
	cancel   context.CancelFunc
	handlers sync.WaitGroup // that have not answered

	mu     sync.Mutex
	wake   sync.Cond          // the writer: queue, busy or err changed
	over   chan struct{}      // closed with err
	err    error              // why the connection is over; nil before
	queue  []byte             // frames to be written
	spare  []byte             // the next queue
	unread *admission.Message // counts queue in cfg.Unread; nil while that is small
	offset uint64             // of queue in the stream: all before it has left
	room   chan struct{}      // closed when queue was taken; nil without a waiter
	busy   bool               // a write is in progress
	ticks  *time.Timer        // nil while the connection is idle
	expiry *time.Timer        // of cfg.Idle; nil without that
	silent int                // ticks without a byte

	calls   map[uint64]*call       // unanswered; nil for one that was given up
	last    *call                  // the latest that was answered, or nil; see newCall
	bye     bool                   // the other side handles no more
	running map[uint64]*async.Task // handlers, by call
	peak    int                    // the most that running has held
	closing bool                   // handle nothing new
}

// Calling returns the calling side of a link over conn. The caller must then call [Conn.Run].
func Calling(conn net.Conn, cfg Config) *Conn {
	c := &Conn{cfg: cfg, conn: conn, cancel: func() {}, over: make(chan struct{}), calls: map[uint64]*call{}}
	c.wake.L = &c.mu
	return c
}

// Serving returns the serving side of a link over conn, which passes each request to h. The tasks of
// the calls inherit the values of ctx, but not its cancellation. The caller must then call [Conn.Run].
func Serving(ctx context.Context, conn net.Conn, cfg Config, h Handler) *Conn {
	c := Calling(conn, cfg)
	c.calls, c.running = nil, map[uint64]*async.Task{}
	c.serves, c.handle = true, h
	c.ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(c.ctx, c.cancelTasks)
	return c
}

// Run reads and writes until the connection has ended and all handlers have responded, and returns the
// reason for the end. It calls ended, which must not be nil, before it fails the calls in flight.
func (c *Conn) Run(ended func()) error {
	if c.cfg.Idle > 0 {
		c.mu.Lock()
		c.expiry = time.AfterFunc(c.cfg.Idle, c.closeIfIdle)
		c.mu.Unlock()
		defer c.expiry.Stop()
	}
	var writer sync.WaitGroup
	writer.Go(c.write)
	c.Abort(c.read())
	writer.Wait()
	ended()
	c.abandon()
	c.handlers.Wait()
	return c.err
}

// Abort closes the connection immediately, and Run returns why. It does nothing if c has already ended.
func (c *Conn) Abort(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fail(why)
}

// fail ends c for the first reason given. c.mu is held.
func (c *Conn) fail(err error) {
	if c.err != nil {
		return
	}
	c.err = err
	close(c.over)
	c.wake.Signal()
	if c.ticks != nil {
		c.ticks.Stop()
	}
	c.cancel()
	c.conn.Close()
}

// listening reads from a Conn.
type listening struct{ *Conn }

// Read implements io.Reader: it notes that the other side is there.
func (c listening) Read(b []byte) (int, error) {
	n, err := c.conn.Read(b)
	if n > 0 {
		c.heard.Store(true)
	}
	return n, err
}

// read takes frames until it cannot.
func (c *Conn) read() error {
	r := bufio.NewReaderSize(listening{c}, 8<<10)
	var head [frameHead]byte
	buffer := make([]byte, 0, small)
	for {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		size, kind, id := binary.BigEndian.Uint32(head[:]), head[4], binary.BigEndian.Uint64(head[5:])
		if most := c.longest(kind); size > most {
			return fmt.Errorf("%w: frame of kind %d with %d bytes, want at most %d", ErrFrame, kind, size, most)
		}
		payload := slices.Grow(buffer, int(size))[:size]
		if _, err := io.ReadFull(r, payload); err != nil {
			return err
		}
		if c.cfg.Pace != nil && (kind == frameRequest || kind == frameCancel) {
			c.cfg.Pace()
		}
		if err := c.take(kind, id, payload); err != nil {
			return err
		}
	}
}

// ErrFrame is wrapped by the error of Run when the peer has sent a frame that violates the protocol.
var ErrFrame = errors.New("invalid link frame")

// longest returns how long a frame of this kind may be that comes here.
func (c *Conn) longest(kind byte) uint32 {
	switch {
	case (kind == frameRequest || kind == frameCancel) && c.serves: // a withdrawn request is a cancellation
		return uint32(c.cfg.MaxRequest)
	case (kind == frameAnswer || kind == frameFailed) && !c.serves:
		return MaxAnswer
	}
	return 0
}

// take acts on a frame.
func (c *Conn) take(kind byte, id uint64, payload []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil && c.serves: // nobody would end its handler
		return c.err
	case kind == framePing:
		if len(c.queue) < maxQueued { // else there is enough to be heard
			c.put(framePong, 0, nil)
		}
	case kind == framePong:
	case kind == frameRequest && c.serves:
		return c.begin(id, payload)
	case kind == frameCancel && c.serves:
		c.cancelTask(id)
	case kind == frameAnswer && !c.serves:
		c.answered(id, payload, nil)
	case kind == frameFailed && !c.serves:
		c.answered(id, nil, errors.New(string(payload)))
	case kind == frameBye && !c.serves:
		c.bye = true
		return errBye
	default:
		return fmt.Errorf("%w: unexpected frame of kind %d", ErrFrame, kind)
	}
	return nil
}

var errBye = errors.New("the member is stopping")

// startTicks notes that c is in use. c.mu is held.
func (c *Conn) startTicks() {
	if c.ticks == nil {
		c.silent = 0
		c.ticks = time.AfterFunc(tickPause, c.tick)
	}
}

// tick looks whether the other side is still there. An idle connection is left
// alone. Intervals are counted instead of time, so that a process which was
// paused does not take its own pause for the silence of the others.
func (c *Conn) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
		return
	case len(c.calls)+len(c.running)+len(c.queue) == 0 && !c.busy:
		c.ticks = nil
		if c.expiry != nil {
			c.expiry.Reset(c.cfg.Idle)
		}
		return
	case c.heard.Swap(false), c.cfg.HeldUp != nil && c.cfg.HeldUp():
		c.silent = 0
		if c.serves && len(c.queue) == 0 { // the caller's ping may wait behind requests that take longer than it would
			c.put(framePong, 0, nil)
		}
	default:
		c.silent++
	}
	switch silence := time.Duration(c.silent) * tickPause; {
	case c.silent == 1:
		c.put(framePing, 0, nil)
	case c.silent >= 3 && (c.cfg.Extra == nil || silence >= 3*tickPause+c.cfg.Extra()):
		c.fail(fmt.Errorf("peer was silent for %v", silence))
		return
	}
	c.ticks.Reset(tickPause)
}

// Close closes the calling side immediately. The serving side cancels its handlers, sends their
// responses, and tells the peer that it executed no other call. Close does not block; Run returns when
// the shutdown is complete. Close is idempotent.
func (c *Conn) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.close()
}

// closeIfIdle is Close unless c is in use. A call that is on its way just then is NotSent.
func (c *Conn) closeIfIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ticks == nil {
		c.close()
	}
}

// close is Close. c.mu is held.
func (c *Conn) close() {
	if !c.serves {
		c.fail(net.ErrClosed)
		return
	}
	c.closing = true
	c.cancel()
	c.leave()
}
