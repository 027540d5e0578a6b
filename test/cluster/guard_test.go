package cluster

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// guard notices a bubble that will not end.
type guard struct {
	longest time.Duration // of virtual time
	look    time.Duration // of real time, between two looks from outside; 0 for none
	memory  uint64        // bytes of objects and stacks in the process
	stop    func(why string)
}

// stillLooks is how many looks in a row may find the same virtual time. They are counted, so that
// it does no harm when the whole process stood still.
const stillLooks = 600

// simGuard ends the process, with all stacks: nothing else ends a goroutine that loops.
func simGuard(seed uint64) guard {
	g := guard{longest: 20 * time.Minute, memory: 1 << 30, stop: func(why string) {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d: %s", seed, why))
	}}
	if *simWatch {
		g.look = time.Minute / stillLooks
	}
	return g
}

// run calls f in a bubble.
func (g guard) run(t *testing.T, f func()) {
	var now atomic.Int64 // virtual time
	if g.look > 0 {
		defer every(g.look, g.watcher(&now))()
	}
	synctest.Test(t, func(*testing.T) {
		const step = 100 * time.Millisecond
		defer every(step, func() {
			if time.Duration(now.Add(int64(step))) > g.longest {
				g.stop(fmt.Sprintf("the run is not over after %v of virtual time", g.longest))
			}
		})()
		f()
	})
}

// watcher returns one look from outside of the bubble.
func (g guard) watcher(now *atomic.Int64) func() {
	var last time.Duration
	still := 0
	used := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	return func() {
		if at := time.Duration(now.Load()); at != last {
			last, still = at, 0
		}
		metrics.Read(used)
		if n := used[0].Value.Uint64() + used[1].Value.Uint64(); n > g.memory {
			g.stop(fmt.Sprintf("the run has taken %d MiB of memory at %v of virtual time", n>>20, last))
		} else if still++; still > stillLooks {
			g.stop(fmt.Sprintf("virtual time stands still at %v: a goroutine loops, or waits for a lock", last))
		}
	}
}

// every calls f after each pause, until stop is called.
func every(pause time.Duration, f func()) (stop func()) {
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-time.After(pause):
				f()
			case <-done:
				return
			}
		}
	}()
	return func() { done <- struct{}{} }
}

func TestGuard(t *testing.T) {
	for want, c := range map[string]struct {
		guard
		step func()
	}{
		"is not over":  {guard{longest: time.Minute}, func() { time.Sleep(time.Second) }},
		"stands still": {guard{look: time.Microsecond, memory: 1 << 60}, runtime.Gosched},
		"of memory":    {guard{look: time.Microsecond, memory: 1}, runtime.Gosched},
	} {
		var why atomic.Pointer[string]
		c.stop = func(s string) { why.CompareAndSwap(nil, &s) }
		c.run(t, func() {
			for why.Load() == nil {
				c.step()
			}
		})
		if got := *why.Load(); !strings.Contains(got, want) {
			t.Errorf("stopped because %q, want %q", got, want)
		}
	}
}
