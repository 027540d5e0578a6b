package run

import (
	"testing"
	"testing/synctest"
	"time"
)

// The delay between restarts doubles, and a long run resets it. If the program keeps exiting, the replica gives up the shard.
func TestRunWithRestarts_BacksOffAndGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, runs := time.Now(), 0
		_ = runWithRestarts(t.Context(), func() error {
			runs++
			if runs == 4 {
				time.Sleep(time.Hour)
			}
			return nil
		})
		if d := time.Since(began); runs != 9 || d != time.Hour+(1+2+4+1+2+4+8+16)*time.Second {
			t.Errorf("%d runs in %v", runs, d)
		}
	})
}
