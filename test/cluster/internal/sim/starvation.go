package sim

import "time"

// maxSchedulingDelay is the longest sustained scheduling delay in a run. About 60 compute-bound goroutines per core
// cause such a delay.
const maxSchedulingDelay = 600 * time.Millisecond

// starveCPU gives a scheduling delay to one machine, or to all of them as when every replica runs the same job. The
// delay usually stays for the rest of the run, because a lease would survive a short period of delays anyway.
func starveCPU(w *world, m *machine) func() {
	starved := []*machine{m}
	if w.coinFlip() {
		starved = w.allMachines()
	}
	set := func(maxDelay time.Duration) {
		for _, m := range starved {
			m.maxSchedulingDelay.Store(int64(maxDelay))
			w.tracef("%s has a scheduling delay of up to %v", m.id, maxDelay)
		}
	}
	set(min(w.randomDuration(0, maxSchedulingDelay*3/2), maxSchedulingDelay))
	if w.chance(0.75) {
		return noop
	}
	return func() { set(0) }
}

// A stall is a burst of scheduling delays. It lasts for stallTime, and each delay is at most stallDelay.
const (
	stallDelay = 2 * time.Second
	stallTime  = 4 * time.Second
)

func injectStall(w *world, m *machine) func() {
	m.maxSchedulingDelay.Store(int64(stallDelay))
	w.goroutines.Go(func() {
		time.Sleep(stallTime)
		m.maxSchedulingDelay.Store(0)
	})
	return noop
}

// schedulingDelay returns how long a goroutine on m waits for a processor after it is woken. Every
// message to m, every disk write and every scheduling probe takes that much longer.
func (w *world) schedulingDelay(m *machine) time.Duration {
	maxDelay := m.maxSchedulingDelay.Load()
	if maxDelay == 0 {
		return 0
	}
	delay := time.Duration((0.5 + w.latencyRand.float()/2) * float64(maxDelay))
	m.starvedPeriod.extend(delay)
	return delay
}
