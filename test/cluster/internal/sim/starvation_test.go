package sim

import (
	"strings"
	"testing"
	"time"
)

// Holders keep their leases when the maximum scheduling delay begins suddenly on all hosts and lasts for many TTLs.
func TestSchedulingDelay_SteadyHoldersKeepTheirLeases(t *testing.T) {
	const steady = 2
	runScriptWith(t, Options{Nodes: 3, Steady: steady}, func(t *testing.T, w *world) {
		w.step(noop)
		w.step(func() {
			for _, m := range w.allMachines() {
				m.maxSchedulingDelay.Store(int64(maxSchedulingDelay))
			}
		})
		time.Sleep(2 * time.Minute)
		held := w.processOf(w.machines["a"]).node().Status().Leases
		w.resultsMu.Lock()
		defer w.resultsMu.Unlock()
		if w.leasesLost > 0 || held != 3*steady {
			t.Errorf("%d leases lost and %d held, want 0 and %d\n%s", w.leasesLost, held, 3*steady, strings.Join(w.trace, "\n"))
		}
	})
}
