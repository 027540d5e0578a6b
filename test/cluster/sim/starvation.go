package sim

import "time"

// maxSchedulingDelay is the delay that about 60 compute-bound goroutines per core cause.
const maxSchedulingDelay = 600 * time.Millisecond

// starveCPU gives one machine a scheduling delay, or all of them, as when every replica runs the same job. The
// delay usually outlasts the fault, because a lease survives a short one in any case.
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

func stall(w *world, m *machine) func() {
	m.maxSchedulingDelay.Store(int64(stallDelay))
	w.work.Go(func() {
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
	delay := time.Duration((0.5 + w.noise.float()/2) * float64(maxDelay))
	m.delayed.extend(delay)
	return delay
}
