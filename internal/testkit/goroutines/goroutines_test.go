package goroutines_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/internal/testkit/goroutines"
)

func TestCount_IgnoresEndedGoroutinesDuringACollection(t *testing.T) {
	const started, slack = 2000, 10 // the runtime's finalizers and cleanups count while they run
	synctest.Test(t, func(t *testing.T) {
		before := goroutines.Count()
		for range 20 {
			end := make(chan struct{})
			for range started {
				go func() { <-end }()
			}
			if got := goroutines.Count() - before; got < started-slack || got > started+slack {
				t.Errorf("got %d running goroutines, want %d", got, started)
			}
			close(end)
			synctest.Wait()

			var collector sync.WaitGroup
			var collected atomic.Bool
			collector.Go(func() {
				runtime.GC()
				collected.Store(true)
			})
			peak := 0
			for i := 0; i < 10_000 && !collected.Load(); i++ {
				peak = max(peak, goroutines.Count()-before)
				runtime.Gosched()
			}
			collector.Wait()
			if peak > slack {
				t.Fatalf("got %d goroutines after all had ended", peak)
			}
		}
	})
}
