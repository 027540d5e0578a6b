package clock

import (
	"context"
	"time"
)

// Sleep waits until d has passed on g, even if timers run fast. It is for a wait that must outlast other processes'
// grants (rule 32). It returns false if ctx has ended.
func (g Granter) Sleep(ctx context.Context, d time.Duration) bool {
	start := g()
	for left := d; left > 0 && ctx.Err() == nil; left = d - (g() - start) {
		select {
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
