package link

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
)

// Handler starts to serve one request. It runs on the goroutine that reads the connection, so it must not block. It
// must call respond exactly once, from any goroutine, before or after it returns. request is valid only until the
// Handler returns.
//
// t is cancelled when the caller gives up, the connection breaks or the [Conn] is closed, and respond must be
// called soon afterwards. Handler is plumbing, since t has an internal type.
type Handler func(t *async.Task, request []byte, respond func([]byte))

// startHandler starts to serve a request. c.mu must be held; it is released while the Handler runs.
func (c *Conn) startHandler(id uint64, request []byte) error {
	switch {
	case c.closing:
		return nil // frameBye will report that the call was not executed
	case len(c.runningHandlers) >= c.cfg.MaxCalls:
		return fmt.Errorf("the peer has more than %d calls in flight", c.cfg.MaxCalls)
	case c.runningHandlers[id] != nil: // a duplicate ID would evade MaxCalls
		return fmt.Errorf("%w: call %d is already in flight", ErrFrame, id)
	}
	if c.cfg.AtOnce != nil && len(c.runningHandlers) == 0 && !c.queueFull() {
		if response := c.cfg.AtOnce(request); response != nil {
			c.sendFrameNow(frameResponse, id, response)
			return nil
		}
	}
	t := async.New(c.ctx)
	c.runningHandlers[id] = t
	c.peakHandlerCount = max(c.peakHandlerCount, len(c.runningHandlers))
	c.startLivenessChecks() // detect a caller that disappears while the handler runs
	c.handlers.Add(1)
	c.mu.Unlock()
	defer c.mu.Lock()
	c.handle(t, request, func(response []byte) { c.respond(id, response) })
	return nil
}

// respond queues the response to a call. It never writes or blocks, because the calling goroutine also delivers the
// responses of other connections, and this peer may not be reading.
func (c *Conn) respond(id uint64, response []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cfg.Unread == nil && c.queueFull() { // with a budget, queue at once and let the budget limit memory
		go func() { // Run waits for this goroutine through c.handlers
			c.awaitQueueSpace(context.Background())
			c.respond(id, response)
		}()
		return
	}
	defer c.handlers.Done()
	delete(c.runningHandlers, id)
	if c.peakHandlerCount > 8*len(c.runningHandlers)+1024 { // copy the map, because a map never shrinks by itself
		c.runningHandlers, c.peakHandlerCount = maps.Collect(maps.All(c.runningHandlers)), len(c.runningHandlers)
	}
	switch {
	case c.err != nil:
	case len(response) > MaxAnswer:
		c.queueFrame(frameFailed, id, fmt.Appendf(nil, "response of %d bytes, want at most %d", len(response), MaxAnswer))
	default:
		c.queueFrame(frameResponse, id, response)
	}
	c.sendByeIfDrained()
}

// cancelTask cancels the handler of a call, if there is one. c.mu must be held; it is released temporarily.
func (c *Conn) cancelTask(id uint64) {
	if t := c.runningHandlers[id]; t != nil {
		c.mu.Unlock()
		defer c.mu.Lock()
		t.Cancel(context.Canceled)
	}
}

// cancelTasks cancels all handlers, after c.ctx has ended.
func (c *Conn) cancelTasks() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(c.runningHandlers)) {
		c.cancelTask(id)
	}
}

// sendByeIfDrained queues frameBye once c is closing and all handlers have responded. The peer then closes the
// connection. c.mu must be held.
func (c *Conn) sendByeIfDrained() {
	if c.closing && len(c.runningHandlers) == 0 && c.err == nil {
		c.queueFrame(frameBye, 0, nil)
		c.conn.SetDeadline(time.Now().Add(byeTimeout))
	}
}
