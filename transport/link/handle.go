package link

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/async"
)

// Handler starts to serve one request. It runs on the goroutine that reads the connection, so it must
// not block. It must call answer exactly once, from any goroutine, before or after it returns. request
// is valid only until the Handler returns.
//
// t is cancelled when the caller gives up, the connection breaks or the [Conn] is closed, and answer
// must be called soon afterwards. Handler is plumbing, since t has an internal type.
type Handler func(t *async.Task, request []byte, answer func([]byte))

// begin handles a request of the other side. c.mu is held, but not meanwhile.
func (c *Conn) begin(id uint64, request []byte) error {
	switch {
	case c.closing:
		return nil // the last frame tells that it was not handled
	case len(c.running) >= c.cfg.MaxCalls:
		return fmt.Errorf("the peer has more than %d calls in flight", c.cfg.MaxCalls)
	case c.running[id] != nil: // it would not count
		return fmt.Errorf("%w: call %d is already in flight", ErrFrame, id)
	}
	if c.cfg.AtOnce != nil && len(c.running) == 0 && !c.full() {
		if answer := c.cfg.AtOnce(request); answer != nil {
			c.putAlone(frameAnswer, id, answer)
			return nil
		}
	}
	t := async.New(c.ctx)
	c.running[id] = t
	c.peak = max(c.peak, len(c.running))
	c.startTicks() // the caller may be gone before anything is written to it
	c.handlers.Add(1)
	c.mu.Unlock()
	defer c.mu.Lock()
	c.handle(t, request, func(answer []byte) { c.finish(id, answer) })
	return nil
}

// finish sends an answer. It neither writes nor waits itself: its goroutine has the answers for other
// connections too, and this caller may not read.
func (c *Conn) finish(id uint64, answer []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cfg.Unread == nil && c.full() { // else it has to count there
		go func() { // Run waits for the answer
			c.awaitRoom(context.Background())
			c.finish(id, answer)
		}()
		return
	}
	defer c.handlers.Done()
	delete(c.running, id)
	if c.peak > 8*len(c.running)+1024 { // a map never shrinks by itself
		c.running, c.peak = maps.Collect(maps.All(c.running)), len(c.running)
	}
	switch {
	case c.err != nil:
	case len(answer) > MaxAnswer:
		c.put(frameFailed, id, fmt.Appendf(nil, "response of %d bytes, want at most %d", len(answer), MaxAnswer))
	default:
		c.put(frameAnswer, id, answer)
	}
	c.leave()
}

// cancelTask cancels the handler of a call, if there is one. c.mu is held, but not meanwhile.
func (c *Conn) cancelTask(id uint64) {
	if t := c.running[id]; t != nil {
		c.mu.Unlock()
		defer c.mu.Lock()
		t.Cancel(context.Canceled)
	}
}

// cancelTasks cancels all handlers, after c.ctx has ended.
func (c *Conn) cancelTasks() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(c.running)) {
		c.cancelTask(id)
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
