package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepOrWake_ReturnsAtTheFirstEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		wake, began := make(chan struct{}, 1), time.Now()
		Wake(wake)
		Wake(wake) // merges with the first
		for i, step := range []struct {
			sleep, wantElapsed time.Duration
			want               bool
		}{
			{0, 0, true},
			{time.Hour, 0, true},
			{time.Second, time.Second, true},
			{time.Hour, 3 * time.Second, false},
			{0, 3 * time.Second, false},
		} {
			got := SleepOrWake(ctx, step.sleep, wake)
			if elapsed := time.Since(began); got != step.want || elapsed != step.wantElapsed {
				t.Errorf("step %d returned %v after %v, want %v after %v", i, got, elapsed, step.want, step.wantElapsed)
			}
		}
	})
}
