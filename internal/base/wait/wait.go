// Package wait lets a goroutine sleep until its context ends or another goroutine wakes it, and lets a context
// end without waiting for its timer. Causes, Outage and Notices select the errors that retry loops report while they wait.
package wait

import (
	"context"
	"time"
)

// Longest is ten years. A setting that is meant as "never" is reduced to it, so that its sums and small multiples do not overflow.
const Longest = 3650 * 24 * time.Hour

// Sleep waits for d or until ctx ends. It returns false if ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool { return SleepOrWake(ctx, d, nil) }

// SleepOrWake is like Sleep, but also returns when it receives from wake. If d is not positive, it receives nothing.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Wake sends on c, which has a buffer of one, unless a value is already waiting there. It does not block.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
