package clock

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// Rule 32: timers that run a twelfth fast do not shorten the wait.
func TestGranter_Sleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		now := Granter(func() time.Duration { return time.Since(start) * 12 / 13 })
		if !now.Sleep(t.Context(), time.Minute) || now() != time.Minute {
			t.Errorf("slept for %v, want 1m", now())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if now.Sleep(ctx, time.Hour) || now() > 2*time.Minute {
			t.Error("the end of the context did not interrupt the wait")
		}
	})
}
