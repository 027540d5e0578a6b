package link

import (
	"context"
	"errors"
	"fmt"
)

// call is a call of this side. Its id is the offset of its frame in the
// stream, which also tells whether it has left.
type call struct {
	size int         // of its frame
	done chan result // capacity 1
}

type result struct {
	payload []byte
	err     error
}

// NotSentError marks a call that nobody has handled or will handle.
type NotSentError struct{ Err error }

// Error implements error.
func (e NotSentError) Error() string { return e.Err.Error() }

// Unwrap returns why the call was not sent.
func (e NotSentError) Unwrap() error { return e.Err }

// NotSent reports whether the call that returned err never left this process, or
// was refused before anybody handled it: nothing was done.
func NotSent(err error) bool {
	_, is := errors.AsType[NotSentError](err)
	return is
}

// Calls returns how many calls of this side are unanswered.
func (c *Conn) Calls() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls)
}

// Call sends request and waits for the answer, or for ctx. After an error for which NotSent is
// false the request may have been handled, or may still be. It does not keep request.
func (c *Conn) Call(ctx context.Context, request []byte) ([]byte, error) {
	if len(request) > c.cfg.MaxRequest {
		return nil, NotSentError{fmt.Errorf("request of %d bytes, want at most %d", len(request), c.cfg.MaxRequest)}
	}
	call := c.idle.Get().(*call)
	id, err := c.send(ctx, call, request)
	if err != nil {
		return nil, NotSentError{err}
	}
	var a result
	select {
	case a = <-call.done:
	case <-ctx.Done():
		if err := c.giveUp(ctx, id); err != nil {
			return nil, err
		}
		a = <-call.done
	}
	c.idle.Put(call)
	return a.payload, a.err
}

// send queues a request. After an error it was not sent.
func (c *Conn) send(ctx context.Context, call *call, request []byte) (id uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wait(ctx.Done())
	switch {
	case c.err != nil:
		return 0, c.err
	case ctx.Err() != nil:
		return 0, context.Cause(ctx)
	case len(c.calls) >= c.cfg.MaxCalls:
		return 0, fmt.Errorf("%d calls are unanswered, which is the most", c.cfg.MaxCalls)
	}
	id = c.offset + uint64(len(c.queue))
	call.size = frameHead + len(request)
	c.calls[id] = call
	if len(c.calls) == 1 {
		c.putAlone(frameRequest, id, request)
	} else {
		c.put(frameRequest, id, request)
	}
	return id, nil
}

// giveUp ends a call whose caller waits no more; nil when its end is already on
// the way. One that is still in the queue will not be handled. Another one counts
// as unanswered until its handler has returned.
func (c *Conn) giveUp(ctx context.Context, id uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.calls[id] == nil || c.err != nil:
		return nil
	case id >= c.offset:
		// Its frame becomes a cancellation of nothing.
		c.queue[id-c.offset+4] = frameCancel
		delete(c.calls, id)
		return NotSentError{context.Cause(ctx)}
	}
	c.calls[id] = nil
	c.put(frameCancel, id, nil)
	return context.Cause(ctx)
}

// answered ends the call id. c.mu is held.
func (c *Conn) answered(id uint64, a result) {
	call := c.calls[id]
	delete(c.calls, id)
	if call != nil {
		call.done <- a
	}
}

// abandon ends all calls after c is over. Those of which not the whole frame has
// left cannot have been handled.
func (c *Conn) abandon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, call := range c.calls {
		err := fmt.Errorf("connection ended: %w", c.err)
		if call != nil && (c.bye || id+uint64(call.size) > c.offset) {
			err = NotSentError{err}
		}
		c.answered(id, result{err: err})
	}
}
