package sim

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Extending the period by a short delay must not undo a concurrent extension by a long delay. Otherwise the
// availability check would apply its bound to a path that is still slow.
func TestBusyPeriod_KeepsTheLongestConcurrentExtension(t *testing.T) {
	var period busyPeriod
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	wg.Go(func() {
		for !done.Load() {
			period.extend(time.Millisecond)
		}
	})
	var want int64 // a lower bound for the end of the period
	for i := range time.Duration(1_000_000) {
		if got := period.until.Load(); got < want {
			t.Fatalf("the period was shortened by at least %v", time.Duration(want-got))
		}
		delay := (i + 1) * time.Minute
		want = time.Now().Add(delay - time.Second).UnixNano()
		period.extend(delay)
	}
}
