package sim

import (
	"sync"
	"testing"
	"time"
)

// A short delay must not overwrite a concurrent long one, or the availability check would apply its bound to a
// path that is still slow.
func TestBusyPeriod_KeepsTheLongestConcurrentExtension(t *testing.T) {
	for range 200 {
		var period busyPeriod
		var wg sync.WaitGroup
		wg.Go(func() {
			for range 1000 {
				period.extend(time.Millisecond)
			}
		})
		wg.Go(func() { period.extend(24 * time.Hour) })
		wg.Wait()
		if left := time.Until(time.Unix(0, period.until.Load())); left < time.Hour {
			t.Fatalf("the period ends in %v, want about 24h", left)
		}
	}
}
