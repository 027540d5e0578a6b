package jobrecord

import (
	"context"
	"time"
)

type clockKey struct{}

// WithClock returns a context that makes package jobs call the function now to read the time of day. Tests use it to
// give each replica and operator its own wrong clock.
func WithClock(ctx context.Context, now func() time.Time) context.Context {
	return context.WithValue(ctx, clockKey{}, now)
}

// Now returns the time of day as a record stores it: in UTC and in whole milliseconds.
func Now(ctx context.Context) time.Time {
	now, ok := ctx.Value(clockKey{}).(func() time.Time)
	if !ok {
		now = time.Now
	}
	return now().UTC().Truncate(time.Millisecond)
}
