package wait

import (
	"context"
	"fmt"
)

// WithCheck returns a context that is ctx, except that its Err calls check first while ctx has not ended. It is for a
// context that a timer cancels: in a process that was paused, other goroutines may run before the timer does. check
// reads the clock and, if the time is up, cancels ctx or an ancestor before it returns. Its result is ignored.
//
// Err returns only what ctx.Err returns, so Done is closed by then, and context.Cause is that of ctx. Done and Value
// are those of ctx, so package context links a derived context to ctx directly, without a goroutine. The Err of a
// derived context that can be canceled does not call check.
func WithCheck(ctx context.Context, check func() error) context.Context {
	return &checkedContext{ctx, check}
}

type checkedContext struct {
	context.Context
	check func() error
}

func (c *checkedContext) Err() error {
	if err := c.Context.Err(); err != nil {
		return err
	}
	_ = c.check() // a failed check cancels the context
	return c.Context.Err()
}

// String keeps package fmt from reading the fields of the context, which other goroutines change.
func (c *checkedContext) String() string { return fmt.Sprint(c.Context) }
