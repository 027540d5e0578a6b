package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/raftlease/raftlease/internal/async"
)

// call is a call of this side. Its id is the offset of its frame in the
// stream, which also tells whether it has left.
type call struct {
	conn *Conn
	task *async.Task
	id   uint64
	size int // of its frame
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
	_, is := errors.AsType[NotSentError](err)
	return is
}

// Call sends request and blocks until the response arrives, the connection fails or ctx ends. The
// caller owns the returned slice. Errors are those of [Conn.Start]. Use it only on the calling side.
func (c *Conn) Call(ctx context.Context, request []byte) ([]byte, error) {
	return async.Wait(ctx, func(t *async.Task, done func([]byte, error)) {
		c.Start(t, request, func(answer []byte, err error) { done(bytes.Clone(answer), err) })
	})
}

// Start sends request without blocking. It calls done exactly once, on any goroutine and possibly
// before Start returns; done must not block. Cancelling t cancels the call. After an error for which
// [NotSent] is false, the request may have been executed, or still may be.
//
// The caller must not modify request until done is called, and answer is valid only until done returns.
// Start is plumbing, since t has an internal type; other modules use [Conn.Call].
func (c *Conn) Start(t *async.Task, request []byte, done func(answer []byte, err error)) {
	switch err := c.send(t, request, done); {
	case errors.Is(err, errFull):
		t.Go(func(ctx context.Context) {
			c.awaitRoom(ctx)
			c.Start(t, request, done)
		})
	case err != nil:
		done(nil, NotSentError{err})
	}
}

var errFull = errors.New("the queue is full")

// send queues a request. After an error it was not sent.
func (c *Conn) send(t *async.Task, request []byte, done func([]byte, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.newCall(t)
	k.id, k.size, k.done = c.offset+uint64(len(c.queue)), frameHead+len(request), done
	switch cancelled := t.Enter(k); {
	case len(request) > c.cfg.MaxRequest:
		return fmt.Errorf("request of %d bytes, want at most %d", len(request), c.cfg.MaxRequest)
	case c.err != nil:
		return c.err
	case cancelled != nil:
		return cancelled
	case len(c.calls) >= c.cfg.MaxCalls:
		return fmt.Errorf("too many calls in flight: the limit is %d", c.cfg.MaxCalls)
	case c.full():
		return errFull
	}
	c.calls[k.id] = k
	if len(c.calls) == 1 {
		c.putAlone(frameRequest, k.id, request)
	} else {
		c.put(frameRequest, k.id, request)
	}
	return nil
}

// newCall returns a call for t. A task that asks again and again gets its last one back. No other task may
// have that: t can still cancel it. c.mu is held.
func (c *Conn) newCall(t *async.Task) *call {
	if k := c.last; k != nil && k.task == t {
		c.last = nil
		return k
	}
	return &call{conn: c, task: t}
}

// Cancel implements async.Canceller.
func (k *call) Cancel(cause error) {
	if err := k.conn.giveUp(k, cause); err != nil {
		k.done(nil, err)
	}
}

// giveUp ends a call whose caller waits no more, and returns its error; nil when its end is already on
// the way. One that is still in the queue will not be handled. Another one counts
// as unanswered until its handler has answered.
func (c *Conn) giveUp(k *call, cause error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.calls[k.id] != k || c.err != nil:
		return nil
	case k.id >= c.offset:
		// Its frame becomes a cancellation of nothing.
		c.queue[k.id-c.offset+4] = frameCancel
		delete(c.calls, k.id)
		return NotSentError{cause}
	}
	c.calls[k.id] = nil
	c.put(frameCancel, k.id, nil)
	return cause
}

// answered ends the call id. c.mu is held, but not meanwhile.
func (c *Conn) answered(id uint64, answer []byte, err error) {
	k := c.calls[id]
	delete(c.calls, id)
	if k != nil {
		done := k.done
		c.last, k.done = k, nil
		c.mu.Unlock()
		defer c.mu.Lock()
		done(answer, err)
	}
}

// abandon ends all calls after c is over, the oldest first. Those of which not the whole frame has
// left cannot have been handled.
func (c *Conn) abandon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	ended := fmt.Errorf("connection ended: %w", c.err)
	for _, id := range slices.Sorted(maps.Keys(c.calls)) {
		err := ended
		if k := c.calls[id]; k != nil && (c.bye || id+uint64(k.size) > c.offset) {
			err = NotSentError{err}
		}
		c.answered(id, nil, err)
	}
}
