package sim

import (
	"context"
	"testing"
	"time"
)

// G9 after a steady load, which a distant voter has to follow. Frequent snapshots would let it skip what it has missed.
func TestAvailability_AfterSteadyLoad(t *testing.T) {
	runScriptWith(t, Options{Nodes: 3, SteadyLoad: true}, func(t *testing.T, w *world) {
		var leader, near *machine
		w.step(noop)
		w.step(func() {
			leader = w.leader()
			distant := w.randomOther(leader)
			distant.networkDelay.Store(int64(150 * time.Millisecond))
			for _, m := range w.allMachines() {
				if m != leader && m != distant {
					near = m
				}
			}
		})
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		node := w.processOf(near).node()
		for range 600 {
			if g, err := node.Acquire(ctx, "load", "caller", time.Minute); err != nil || node.Release(ctx, g) != nil {
				t.Fatal("the load has failed:", err)
			}
		}
		w.mu.Lock()
		w.stop(leader, true)
		w.mu.Unlock()
		crashed := time.Now()
		if _, err := node.Acquire(ctx, "next", "caller", time.Second); err != nil || time.Since(crashed) > distantBound {
			t.Errorf("the next grant took %v (%v), want at most %v", time.Since(crashed), err, distantBound)
		}
		w.step(func() { w.restartAsync(leader) })
	})
}
