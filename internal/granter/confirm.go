package granter

import (
	"context"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/metric"
)

// confirmer runs confirm rounds, one at a time, each for all callers that came
// before it began. A round thus begins after what its callers did before they
// joined, and proves that no later leader had begun when they did it (rule 1).
type confirmer struct {
	ask   func(context.Context) error
	limit time.Duration // of one round
	ctx   context.Context
	took  *metric.Histogram // successful ones, in seconds
	wg    sync.WaitGroup

	mu      sync.Mutex
	next    *round // gathers callers; nil when there are none
	running bool
	closed  bool
}

type round struct {
	done chan struct{}
	err  error // set before done is closed
}

// join waits for a round that begins after the call. Its error is ErrNotLeader:
// nothing is known.
func (c *confirmer) join(ctx context.Context) error {
	r := c.enter()
	if r == nil {
		return ErrNotLeader
	}
	select {
	case <-r.done:
		if r.err == nil {
			return nil
		}
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	return ErrNotLeader
}

// close takes no more callers and waits for the last round.
func (c *confirmer) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.wg.Wait()
}

// enter returns the round that begins next, nil after close.
func (c *confirmer) enter() *round {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil
	}
	if c.next == nil {
		c.next = &round{done: make(chan struct{})}
	}
	if !c.running {
		c.running = true
		c.wg.Go(c.run)
	}
	return c.next
}

func (c *confirmer) run() {
	for {
		c.mu.Lock()
		r := c.next
		c.next = nil
		c.running = r != nil
		c.mu.Unlock()
		if r == nil {
			return
		}
		ctx, cancel := context.WithTimeout(c.ctx, c.limit)
		began := time.Now()
		if r.err = c.ask(ctx); r.err == nil {
			c.took.Since(began)
		}
		cancel()
		close(r.done)
	}
}
