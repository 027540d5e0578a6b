package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// returnMemory returns unused memory to the operating system after a load spike, until ctx ends. An idle Go
// process would take four minutes to do that. The library does not do this, because the garbage collector
// belongs to the program that embeds it.
func returnMemory(ctx context.Context) {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/sched/goroutines:goroutines"}}
	var detector loadDropDetector
	for tick := time.Tick(5 * time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		metrics.Read(samples)
		if detector.shouldCollect(samples[0].Value.Uint64(), samples[1].Value.Uint64()) {
			debug.FreeOSMemory()
		}
	}
}

// loadDropDetector detects the end of a load spike. Under a steady load, high or low, it requests no collection.
type loadDropDetector struct {
	allocated, goroutines uint64 // at the previous sample
	peak                  uint64 // the most bytes allocated between two samples since the last drop
	pendingCollections    int    // collections still to run
}

// shouldCollect takes a sample of the total bytes allocated and the number of goroutines, and reports whether to
// collect now.
func (e *loadDropDetector) shouldCollect(allocated, goroutines uint64) bool {
	fresh := allocated - e.allocated
	e.peak = max(e.peak, fresh)
	if e.peak > 2*fresh+16<<20 || e.goroutines > 2*goroutines+256 {
		e.peak, e.pendingCollections = fresh, 2 // a sync.Pool is emptied only by the second collection
	}
	e.allocated, e.goroutines = allocated, goroutines
	if e.pendingCollections == 0 {
		return false
	}
	e.pendingCollections--
	return true
}
