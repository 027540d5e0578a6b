package link

import (
	"context"
	"fmt"
	"time"
)

// Handler deals with a call of the other side, and calls answer once. It runs on the goroutine that
// reads, so it leaves whatever may wait to another one. It has to answer soon after ctx has ended:
// when the caller gave up, when the connection broke, and at Close. It may keep request.
type Handler func(ctx context.Context, request []byte, answer func([]byte))

// begin handles a request of the other side. c.mu is held, but not meanwhile.
func (c *Conn) begin(id uint64, request []byte) error {
	switch {
	case c.closing:
		return nil // the last frame tells that it was not handled
	case len(c.running) >= c.cfg.MaxCalls:
		return fmt.Errorf("more than %d calls at a time", c.cfg.MaxCalls)
	case c.running[id] != nil: // it would not count
		return fmt.Errorf("%w: call %d is under way already", ErrFrame, id)
	}
	ctx, cancel := context.WithCancel(c.values)
	c.running[id] = cancel
	c.startTicks() // the caller may be gone before anything is written to it
	c.handlers.Add(1)
	c.mu.Unlock()
	defer c.mu.Lock()
	c.handle(ctx, request, func(answer []byte) {
		defer c.handlers.Done()
		defer cancel()
		c.finish(id, answer)
	})
	return nil
}

// finish sends an answer.
func (c *Conn) finish(id uint64, answer []byte) {
	kind := byte(frameAnswer)
	if len(answer) > MaxAnswer {
		kind, answer = frameFailed, fmt.Appendf(nil, "answer of %d bytes, want at most %d", len(answer), MaxAnswer)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cfg.Unread == nil { // else it has to count there
		c.wait(nil)
	}
	delete(c.running, id)
	switch {
	case c.err != nil:
	case len(c.running) == 0 && !c.closing:
		c.putAlone(kind, id, answer)
	default:
		c.put(kind, id, answer)
		c.leave()
	}
}

// cancel ends the contexts of all handlers. c.mu is held.
func (c *Conn) cancel() {
	for _, cancel := range c.running {
		cancel()
	}
}

// leave says goodbye once c is closing and nothing is being handled. Then the
// other side closes the connection. c.mu is held.
func (c *Conn) leave() {
	if c.closing && len(c.running) == 0 && c.err == nil {
		c.put(frameBye, 0, nil)
		c.conn.SetDeadline(time.Now().Add(byeTimeout))
	}
}
