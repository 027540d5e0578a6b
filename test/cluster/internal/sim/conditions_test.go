package sim

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A crash loop suspends the availability check only if a snapshot has failed in it.
func TestCrashLoop_ExcusesOnlyFailedSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loop crashLoop
		for _, kind := range []writeKind{writeSnapshot, writeLog, writeVote} {
			d := &disk{writeLatency: func() time.Duration { return 0 }}
			d.image = &diskImage{disk: d}
			d.setFault(func(writeKind) (time.Duration, error) { return 0, errIO })
			for range 8 {
				_ = d.image.awaitWrite(kind)
				loop.noteFailure(d.takeSnapshotFault())
			}
			if got := loop.delaysReplication(); got != (kind == writeSnapshot) {
				t.Errorf("failed writes of kind %q suspend the check: %t", kind, got)
			}
			time.Sleep(loop.recent.remaining())
		}
	})
}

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
