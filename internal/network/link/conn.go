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

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/network/admission"
)

// A frame consists of the payload's length (4 bytes), the kind (1), the call ID (8) and the payload. The numbers of
// the kinds are part of the wire format.
const (
	frameRequest  = 1
	frameResponse = 2
	frameFailed   = 3 // the call was executed, but has no response; the payload is the reason
	frameCancel   = 4 // the caller has cancelled the call
	framePing     = 5
	framePong     = 6
	frameBye      = 7 // shutdown: calls that have no response yet were not executed, and never will be

	frameHeaderSize = 13
)

const (
	// MaxAnswer is the size limit of a response, in bytes. A larger response fails the call.
	MaxAnswer = 4 << 20

	// livenessInterval is how often a connection in use checks that its peer is alive. The connection sends a ping
	// after one interval without input, and closes after three such intervals.
	livenessInterval = 750 * time.Millisecond
	// byeTimeout is how long the peer may take to read the last responses after frameBye is queued.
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
	AtOnce func(request []byte) (response []byte)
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
// One goroutine reads and another writes. The calling side's reader never waits for a write. If the readers of both
// sides waited for writes, full buffers in both directions would deadlock the connection.
type Conn struct {
	cfg           Config
	conn          net.Conn
	serving       bool            // false on the calling side
	receivedInput atomic.Bool     // whether any input has arrived since the last liveness check
	handle        Handler         // nil on the calling side
	ctx           context.Context // the parent of the handlers' tasks
	cancel        context.CancelFunc
	handlers      sync.WaitGroup // handlers that have not responded

	mu            sync.Mutex
	wakeWriter    sync.Cond          // wakes the writer when writeQueue, writing or err changes
	ended         chan struct{}      // closed when err is set
	err           error              // why the connection has ended; nil until then
	writeQueue    []byte             // frames to be written
	spareBuffer   []byte             // a buffer to reuse as the next queue
	unreadShare   *admission.Message // writeQueue's share of cfg.Unread; nil while the queue is small
	queueOffset   uint64             // stream offset of writeQueue; all earlier bytes count as sent
	queueFlushed  chan struct{}      // closed when writeQueue is flushed; nil if nothing waits for space
	writing       bool               // a write is in progress
	livenessTimer *time.Timer        // nil while the connection is idle
	idleTimer     *time.Timer        // enforces cfg.Idle; nil if that is 0
	silentChecks  int                // consecutive liveness checks without input

	calls            map[uint64]*call       // in flight; the value is nil for a cancelled call
	lastCall         *call                  // the latest completed call, or nil; see newCall
	receivedBye      bool                   // the peer has sent frameBye
	runningHandlers  map[uint64]*async.Task // handlers, by call ID
	peakHandlerCount int                    // the largest size of runningHandlers since that map was allocated
	closing          bool                   // new requests are ignored
}

// Calling returns the calling side of a link over conn. The caller must then call [Conn.Run].
func Calling(conn net.Conn, cfg Config) *Conn {
	c := &Conn{cfg: cfg, conn: conn, cancel: func() {}, ended: make(chan struct{}), calls: map[uint64]*call{}}
	c.wakeWriter.L = &c.mu
	return c
}

// Serving returns the serving side of a link over conn, which passes each request to h. The tasks of
// the calls inherit the values of ctx, but not its cancellation. The caller must then call [Conn.Run].
func Serving(ctx context.Context, conn net.Conn, cfg Config, h Handler) *Conn {
	c := Calling(conn, cfg)
	c.calls, c.runningHandlers = nil, map[uint64]*async.Task{}
	c.serving, c.handle = true, h
	c.ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(c.ctx, c.cancelTasks)
	return c
}

// Run reads and writes until the connection has ended and all handlers have responded, and returns the
// reason for the end. It calls onEnd, which must not be nil, before it fails the calls in flight.
func (c *Conn) Run(onEnd func()) error {
	if c.cfg.Idle > 0 {
		c.mu.Lock()
		c.idleTimer = time.AfterFunc(c.cfg.Idle, c.closeIfIdle)
		c.mu.Unlock()
		defer c.idleTimer.Stop()
	}
	var writer sync.WaitGroup
	writer.Go(c.writeLoop)
	c.Abort(c.readLoop())
	writer.Wait()
	onEnd()
	c.failCalls()
	c.handlers.Wait()
	return c.err
}

// Abort closes the connection immediately, and Run returns cause. It does nothing if c has already ended.
func (c *Conn) Abort(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fail(cause)
}

// fail ends c with err, unless it has already ended. c.mu must be held.
func (c *Conn) fail(err error) {
	if c.err != nil {
		return
	}
	c.err = err
	close(c.ended)
	c.wakeWriter.Signal()
	if c.livenessTimer != nil {
		c.livenessTimer.Stop()
	}
	c.cancel()
	c.conn.Close()
}

// livenessReader reads from a Conn's connection, and records that the peer is alive.
type livenessReader struct{ *Conn }

// Read implements io.Reader.
func (c livenessReader) Read(b []byte) (int, error) {
	n, err := c.conn.Read(b)
	if n > 0 {
		c.receivedInput.Store(true)
	}
	return n, err
}

// readLoop reads and handles frames until an error occurs.
func (c *Conn) readLoop() error {
	r := bufio.NewReaderSize(livenessReader{c}, 8<<10)
	var head [frameHeaderSize]byte
	buffer := make([]byte, 0, smallWriteSize)
	for {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		size, kind, id := binary.BigEndian.Uint32(head[:]), head[4], binary.BigEndian.Uint64(head[5:])
		if limit := c.maxPayload(kind); size > limit {
			return fmt.Errorf("%w: frame of kind %d with %d bytes, want at most %d", ErrFrame, kind, size, limit)
		}
		payload := slices.Grow(buffer, int(size))[:size]
		if _, err := io.ReadFull(r, payload); err != nil {
			return err
		}
		if c.cfg.Pace != nil && (kind == frameRequest || kind == frameCancel) {
			c.cfg.Pace()
		}
		if err := c.handleFrame(kind, id, payload); err != nil {
			return err
		}
	}
}

// ErrFrame is wrapped by the error of Run when the peer has sent a frame that violates the protocol.
var ErrFrame = errors.New("invalid link frame")

// maxPayload returns the size limit of an incoming frame of this kind.
func (c *Conn) maxPayload(kind byte) uint32 {
	switch {
	case (kind == frameRequest || kind == frameCancel) && c.serving: // a request cancelled in the queue keeps its payload
		return uint32(c.cfg.MaxRequest)
	case (kind == frameResponse || kind == frameFailed) && !c.serving:
		return MaxAnswer
	}
	return 0
}

// handleFrame acts on one incoming frame.
func (c *Conn) handleFrame(kind byte, id uint64, payload []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil && c.serving: // a handler that started now would never be cancelled
		return c.err
	case kind == framePing:
		if len(c.writeQueue) < maxQueuedBytes { // a full queue needs no pong: its frames show that this side is alive
			c.queueFrame(framePong, 0, nil)
		}
	case kind == framePong:
	case kind == frameRequest && c.serving:
		return c.startHandler(id, payload)
	case kind == frameCancel && c.serving:
		c.cancelTask(id)
	case kind == frameResponse && !c.serving:
		c.completeCall(id, payload, nil)
	case kind == frameFailed && !c.serving:
		c.completeCall(id, nil, errors.New(string(payload)))
	case kind == frameBye && !c.serving:
		c.receivedBye = true
		return errPeerStopping
	default:
		return fmt.Errorf("%w: unexpected frame of kind %d", ErrFrame, kind)
	}
	return nil
}

var errPeerStopping = errors.New("the member is stopping")

// startLivenessChecks starts the liveness timer unless it is running. c counts as in use while that timer runs. c.mu
// must be held.
func (c *Conn) startLivenessChecks() {
	if c.livenessTimer == nil {
		c.silentChecks = 0
		c.livenessTimer = time.AfterFunc(livenessInterval, c.checkLiveness)
	}
}

// checkLiveness checks whether the peer still responds, and schedules the next check unless the connection is idle. It
// counts intervals instead of measuring time, so that a paused process does not mistake its own pause for the peer's
// silence.
func (c *Conn) checkLiveness() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
		return
	case len(c.calls)+len(c.runningHandlers)+len(c.writeQueue) == 0 && !c.writing:
		c.livenessTimer = nil
		if c.idleTimer != nil {
			c.idleTimer.Reset(c.cfg.Idle)
		}
		return
	case c.receivedInput.Swap(false), c.cfg.HeldUp != nil && c.cfg.HeldUp():
		c.silentChecks = 0
		if c.serving && len(c.writeQueue) == 0 { // the caller's ping may be stuck behind a backlog of requests
			c.queueFrame(framePong, 0, nil)
		}
	default:
		c.silentChecks++
	}
	switch silence := time.Duration(c.silentChecks) * livenessInterval; {
	case c.silentChecks == 1:
		c.queueFrame(framePing, 0, nil)
	case c.silentChecks >= 3 && (c.cfg.Extra == nil || silence >= 3*livenessInterval+c.cfg.Extra()):
		c.fail(fmt.Errorf("peer was silent for %v", silence))
		return
	}
	c.livenessTimer.Reset(livenessInterval)
}

// Close closes the calling side immediately. The serving side cancels its handlers, sends their
// responses, and tells the peer that it executed no other call. Close does not block; Run returns when
// the shutdown is complete. Close is idempotent.
func (c *Conn) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked()
}

// closeIfIdle closes c unless it is in use. A call that the peer is sending at that moment fails with a NotSentError.
func (c *Conn) closeIfIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.livenessTimer == nil {
		c.closeLocked()
	}
}

// closeLocked is Close with c.mu held.
func (c *Conn) closeLocked() {
	if !c.serving {
		c.fail(net.ErrClosed)
		return
	}
	c.closing = true
	c.cancel()
	c.sendByeIfDrained()
}
