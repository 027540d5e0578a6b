package lease

import (
	"context"
	"fmt"
)

// pinnedContext is a context whose Done always returns the same channel. Package context requires that, but the context
// of a web framework may delegate to a request that a handler replaces. Code that waits for the cancellation of such a
// parent to reach its child would wait forever.
type pinnedContext struct {
	context.Context
	done <-chan struct{}
}

func pinDone(ctx context.Context) *pinnedContext { return &pinnedContext{ctx, ctx.Done()} }

func (c *pinnedContext) Done() <-chan struct{} { return c.done }

// Err is not nil exactly if Done is closed. It always asks the wrapped context, which may check a lease's deadline.
func (c *pinnedContext) Err() error {
	_ = c.Context.Err() // called only for that check
	select {
	case <-c.done:
	default:
		return nil
	}
	if err := c.Context.Err(); err != nil {
		return err
	}
	return context.Canceled
}

// String names the wrapped context as package context would, without reading its fields.
func (c *pinnedContext) String() string {
	if s, ok := c.Context.(fmt.Stringer); ok {
		return s.String()
	}
	return fmt.Sprintf("%T", c.Context)
}
