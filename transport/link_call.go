package transport

import (
	"context"
	"fmt"
)

// linkCall is a call of this node. Its id is the offset of its frame in the
// stream, which also tells whether it has left.
type linkCall struct {
	size int             // of its frame
	done chan linkAnswer // capacity 1
}

type linkAnswer struct {
	payload []byte
	err     error
}

// call sends request and waits for the answer, or for ctx.
func (c *linkConn) call(ctx context.Context, request []byte) ([]byte, error) {
	if len(request) > c.link.largest {
		return nil, notSentError{fmt.Errorf("request of %d bytes, want at most %d", len(request), c.link.largest)}
	}
	call := c.link.calls.Get().(*linkCall)
	id, err := c.send(ctx, call, request)
	if err != nil {
		return nil, notSentError{err}
	}
	var a linkAnswer
	select {
	case a = <-call.done:
	case <-ctx.Done():
		if err := c.giveUp(ctx, id); err != nil {
			return nil, err
		}
		a = <-call.done
	}
	c.link.calls.Put(call)
	return a.payload, a.err
}

// send queues a request. After an error it was not sent.
func (c *linkConn) send(ctx context.Context, call *linkCall, request []byte) (id uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wait(ctx.Done())
	switch {
	case c.err != nil:
		return 0, c.err
	case ctx.Err() != nil:
		return 0, context.Cause(ctx)
	case len(c.calls) >= c.link.limit:
		return 0, fmt.Errorf("%d calls are unanswered, which is the most", c.link.limit)
	}
	id = c.offset + uint64(len(c.queue))
	call.size = frameHead + len(request)
	c.calls[id] = call
	c.put(frameRequest, id, request)
	return id, nil
}

// giveUp ends a call whose caller waits no more; nil when its end is already on
// the way. One that is still in the queue will not be handled. Another one counts
// as unanswered until its handler has returned.
func (c *linkConn) giveUp(ctx context.Context, id uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.calls[id] == nil || c.err != nil:
		return nil
	case id >= c.offset:
		// Its frame becomes a cancellation of nothing.
		c.queue[id-c.offset+4] = frameCancel
		delete(c.calls, id)
		return notSentError{context.Cause(ctx)}
	}
	c.calls[id] = nil
	c.put(frameCancel, id, nil)
	return context.Cause(ctx)
}

// answered ends the call id. c.mu is held.
func (c *linkConn) answered(id uint64, a linkAnswer) {
	call := c.calls[id]
	delete(c.calls, id)
	if call != nil {
		call.done <- a
	}
}

// abandon ends all calls after c is over. Those of which not the whole frame has
// left cannot have been handled.
func (c *linkConn) abandon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, call := range c.calls {
		err := fmt.Errorf("connection ended: %w", c.err)
		if call != nil && (c.bye || id+uint64(call.size) > c.offset) {
			err = notSentError{err}
		}
		c.answered(id, linkAnswer{err: err})
	}
}
