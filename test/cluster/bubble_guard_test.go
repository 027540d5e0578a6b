//go:build unix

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

// bubbleGuard detects a synctest bubble that will never finish.
type bubbleGuard struct {
	maxVirtualTime time.Duration // the limit of virtual time
	pollInterval   time.Duration // the real time between two polls from outside the bubble; 0 disables polling
	maxMemory      uint64        // the limit of heap objects and stacks in the process, in bytes
	abort          func(why string)
}

// maxStalledPolls is how many consecutive polls may find that virtual time has not advanced. The guard counts polls
// instead of measuring time, so that a pause of the whole process does not trigger it.
const maxStalledPolls = 600

// newSimGuard returns a guard that panics with all stacks, because nothing else can stop a looping goroutine.
func newSimGuard(seed uint64) bubbleGuard {
	g := bubbleGuard{maxVirtualTime: 20 * time.Minute, maxMemory: 1 << 30, abort: func(why string) {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d: %s", seed, why))
	}}
	if *simWatch {
		g.pollInterval = time.Minute / maxStalledPolls
	}
	return g
}

// run calls f in a bubble.
func (g bubbleGuard) run(t *testing.T, f func()) {
	var now atomic.Int64 // virtual time
	if g.pollInterval > 0 {
		defer callPeriodically(g.pollInterval, g.poller(&now))()
	}
	synctest.Test(t, func(*testing.T) {
		const step = 100 * time.Millisecond
		defer callPeriodically(step, func() {
			if time.Duration(now.Add(int64(step))) > g.maxVirtualTime {
				g.abort(fmt.Sprintf("the run is not over after %v of virtual time", g.maxVirtualTime))
			}
		})()
		f()
	})
}

// poller returns a function that checks the bubble's progress and memory use. That function must be called from outside
// the bubble.
func (g bubbleGuard) poller(now *atomic.Int64) func() {
	var last time.Duration
	stalledPolls := 0
	used := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	return func() {
		if at := time.Duration(now.Load()); at != last {
			last, stalledPolls = at, 0
		}
		metrics.Read(used)
		if n := used[0].Value.Uint64() + used[1].Value.Uint64(); n > g.maxMemory {
			g.abort(fmt.Sprintf("the run has taken %d MiB of memory at %v of virtual time", n>>20, last))
			return
		}
		stalledPolls++
		if stalledPolls > maxStalledPolls {
			g.abort(fmt.Sprintf("virtual time stands still at %v: a goroutine loops, or waits for a lock", last))
		}
	}
}

// callPeriodically calls f periodically until stop is called.
func callPeriodically(interval time.Duration, f func()) (stop func()) {
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-time.After(interval):
				f()
			case <-done:
				return
			}
		}
	}()
	return func() { done <- struct{}{} }
}

func TestBubbleGuard(t *testing.T) {
	for want, c := range map[string]struct {
		bubbleGuard
		step func()
	}{
		"is not over":  {bubbleGuard{maxVirtualTime: time.Minute}, func() { time.Sleep(time.Second) }},
		"stands still": {bubbleGuard{pollInterval: time.Microsecond, maxMemory: 1 << 60}, runtime.Gosched},
		"of memory":    {bubbleGuard{pollInterval: time.Microsecond, maxMemory: 1}, runtime.Gosched},
	} {
		var why atomic.Pointer[string]
		c.abort = func(s string) { why.CompareAndSwap(nil, &s) }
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
