package node

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// freeMemoryAfterSpikes returns unused memory to the operating system after each load spike, until ctx ends. An idle Go
// process would take four minutes to release that memory. The library does not do this itself, because the program that
// embeds it should control the garbage collector.
func freeMemoryAfterSpikes(ctx context.Context) {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/sched/goroutines:goroutines"}}
	var detector loadDropDetector
	for wait.Sleep(ctx, 5*time.Second) {
		metrics.Read(samples)
		if detector.shouldCollect(samples[0].Value.Uint64(), samples[1].Value.Uint64()) {
			debug.FreeOSMemory()
		}
	}
}

// loadDropDetector detects the end of a load spike. Under a steady load, high or low, it requests no collection.
type loadDropDetector struct {
	allocatedBytes, goroutines uint64 // at the previous sample
	peakBytesPerSample         uint64 // the most bytes allocated between two samples since the last drop
	pendingCollections         int    // collections still to run
}

// shouldCollect takes a sample of the total bytes allocated and the number of goroutines, and reports whether to
// collect now.
func (e *loadDropDetector) shouldCollect(allocated, goroutines uint64) bool {
	fresh := allocated - e.allocatedBytes
	e.peakBytesPerSample = max(e.peakBytesPerSample, fresh)
	if e.peakBytesPerSample > 2*fresh+16<<20 || e.goroutines > 2*goroutines+256 {
		e.peakBytesPerSample, e.pendingCollections = fresh, 2 // a sync.Pool is emptied only by the second collection
	}
	e.allocatedBytes, e.goroutines = allocated, goroutines
	if e.pendingCollections == 0 {
		return false
	}
	e.pendingCollections--
	return true
}
