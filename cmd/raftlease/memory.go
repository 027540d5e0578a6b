package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// returnMemory gives back to the system what a flood has taken, until ctx ends. By itself a Go
// process that does little takes four minutes for that. The library does not do this: the
// collector belongs to the program that embeds it.
func returnMemory(ctx context.Context) {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/sched/goroutines:goroutines"}}
	var e ebb
	for tick := time.Tick(5 * time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if metrics.Read(s); e.due(s[0].Value.Uint64(), s[1].Value.Uint64()) {
			debug.FreeOSMemory()
		}
	}
}

// ebb notices the end of a flood. Under a steady load, high or low, no collection is due.
type ebb struct {
	allocated, goroutines uint64 // at the last look
	peak                  uint64 // most bytes allocated between two looks since the last ebb
	left                  int    // collections
}

// due takes the bytes that were ever allocated and the number of goroutines, and reports whether
// to collect now.
func (e *ebb) due(allocated, goroutines uint64) bool {
	fresh := allocated - e.allocated
	e.peak = max(e.peak, fresh)
	if e.peak > 2*fresh+16<<20 || e.goroutines > 2*goroutines+256 {
		e.peak, e.left = fresh, 2 // a sync.Pool lets go at the second one
	}
	e.allocated, e.goroutines = allocated, goroutines
	if e.left == 0 {
		return false
	}
	e.left--
	return true
}
