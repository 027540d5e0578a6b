package transport

import (
	"context"
	"fmt"
	"time"
)

// begin handles a request of the other side. c.mu is held.
func (c *linkConn) begin(id uint64, request []byte) error {
	switch {
	case c.closing:
		return nil // the last frame tells that it was not handled
	case len(c.running) >= c.link.limit:
		return fmt.Errorf("more than %d calls at a time", c.link.limit)
	}
	ctx, cancel := context.WithCancel(c.ctx)
	c.running[id] = cancel
	c.link.wg.Add(1)
	go c.link.cfg.Handle(ctx, c.peer, request, func(answer []byte) {
		defer c.link.wg.Done()
		defer cancel()
		c.finish(id, answer)
	})
	return nil
}

// finish sends an answer.
func (c *linkConn) finish(id uint64, answer []byte) {
	kind := byte(frameAnswer)
	if len(answer) > maxFrame {
		kind, answer = frameFailed, fmt.Appendf(nil, "answer of %d bytes, want at most %d", len(answer), maxFrame)
		c.link.cfg.Logger.Error("answer call", "node", c.peer, "err", string(answer))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wait(nil)
	delete(c.running, id)
	if c.err == nil {
		c.put(kind, id, answer)
		c.leave()
	}
}

// leave says goodbye once c is closing and nothing is being handled. Then the
// other side closes the connection. c.mu is held.
func (c *linkConn) leave() {
	if c.closing && len(c.running) == 0 && c.err == nil {
		c.put(frameBye, 0, nil)
		c.conn.SetDeadline(time.Now().Add(byeTimeout))
	}
}
