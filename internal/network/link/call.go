package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/raftlease/raftlease/internal/base/async"
)

// call is an outgoing call. Its ID is the byte offset of its request frame in the output stream. Comparing the ID with
// Conn.queueOffset shows whether the frame has been written.
type call struct {
	conn *Conn
	task *async.Task
	id   uint64
	size int // bytes of its frame
	done func([]byte, error)
}

// NotSentError is the error of a call that was not executed and never will be. Err is the cause.
type NotSentError struct{ Err error }

// Error returns the message of e.Err.
func (e NotSentError) Error() string { return e.Err.Error() }

// Unwrap returns e.Err.
func (e NotSentError) Unwrap() error { return e.Err }

// NotSent reports whether err is or wraps a [NotSentError]: the call never left this process, or was
// rejected before a handler saw it.
func NotSent(err error) bool {
	_, ok := errors.AsType[NotSentError](err)
	return ok
}

// Call sends request and blocks until the response arrives, the connection fails or ctx ends. The
// caller owns the returned slice. Errors are those of [Conn.Start]. Use it only on the calling side.
func (c *Conn) Call(ctx context.Context, request []byte) ([]byte, error) {
	return async.Wait(ctx, func(t *async.Task, done func([]byte, error)) {
		c.Start(t, request, func(response []byte, err error) { done(bytes.Clone(response), err) })
	})
}

// Start sends request without blocking. It calls done exactly once, on any goroutine and possibly before Start
// returns; done must not block. Cancelling t cancels the call. After an error for which [NotSent] is false, the
// request may have been executed, or still may be.
//
// The caller must not modify request until done is called, and response is valid only until done returns. Start is
// plumbing, since t has an internal type; other modules use [Conn.Call].
func (c *Conn) Start(t *async.Task, request []byte, done func(response []byte, err error)) {
	switch err := c.send(t, request, done); {
	case errors.Is(err, errQueueFull):
		t.Go(func(ctx context.Context) {
			c.awaitQueueSpace(ctx)
			c.Start(t, request, done)
		})
	case err != nil:
		done(nil, NotSentError{err})
	}
}

var errQueueFull = errors.New("the queue is full")

// send queues a request. If it returns an error, the request was not sent.
func (c *Conn) send(t *async.Task, request []byte, done func([]byte, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.newCall(t)
	k.id, k.size, k.done = c.queueOffset+uint64(len(c.writeQueue)), frameHeaderSize+len(request), done
	switch cancelled := t.Enter(k); {
	case len(request) > c.cfg.MaxRequest:
		return fmt.Errorf("request of %d bytes, want at most %d", len(request), c.cfg.MaxRequest)
	case c.err != nil:
		return c.err
	case cancelled != nil:
		return cancelled
	case len(c.calls) >= c.cfg.MaxCalls:
		return fmt.Errorf("too many calls in flight: the limit is %d", c.cfg.MaxCalls)
	case c.queueFull():
		return errQueueFull
	}
	c.calls[k.id] = k
	if len(c.calls) == 1 {
		c.sendFrameNow(frameRequest, k.id, request)
	} else {
		c.queueFrame(frameRequest, k.id, request)
	}
	return nil
}

// newCall returns a call for t. If t made the most recently completed call, newCall reuses that call to save an
// allocation. No other task may reuse it, because t can still cancel it. c.mu must be held.
func (c *Conn) newCall(t *async.Task) *call {
	if k := c.lastCall; k != nil && k.task == t {
		c.lastCall = nil
		return k
	}
	return &call{conn: c, task: t}
}

// Cancel implements async.Canceller.
func (k *call) Cancel(cause error) {
	if err := k.conn.cancelCall(k, cause); err != nil {
		k.done(nil, err)
	}
}

// cancelCall ends a call whose caller has stopped waiting, and returns the error for that caller. It returns nil if the
// call has already ended or the connection has failed. A call that is still queued will not be executed. A call that
// was sent counts as in flight until its handler has responded.
func (c *Conn) cancelCall(k *call, cause error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.calls[k.id] != k || c.err != nil:
		return nil
	case k.id >= c.queueOffset:
		// Turn the queued frame into a cancellation, which the peer ignores.
		c.writeQueue[k.id-c.queueOffset+4] = frameCancel
		delete(c.calls, k.id)
		return NotSentError{cause}
	}
	c.calls[k.id] = nil
	c.queueFrame(frameCancel, k.id, nil)
	return cause
}

// completeCall passes the result of call id to its caller. c.mu must be held; it is released during the callback.
func (c *Conn) completeCall(id uint64, response []byte, err error) {
	k := c.calls[id]
	delete(c.calls, id)
	if k != nil {
		done := k.done
		c.lastCall, k.done = k, nil
		c.mu.Unlock()
		defer c.mu.Lock()
		done(response, err)
	}
}

// failCalls fails all calls in flight, oldest first, after c has ended. A call whose frame was not completely
// written cannot have been executed.
func (c *Conn) failCalls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	ended := fmt.Errorf("connection ended: %w", c.err)
	for _, id := range slices.Sorted(maps.Keys(c.calls)) {
		err := ended
		if k := c.calls[id]; k != nil && (c.receivedBye || id+uint64(k.size) > c.queueOffset) {
			err = NotSentError{err}
		}
		c.completeCall(id, nil, err)
	}
}
