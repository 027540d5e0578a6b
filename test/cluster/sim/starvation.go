package sim

import "time"

// maxSchedulingDelay is what about 60 compute-bound goroutines per core cause.
const maxSchedulingDelay = 600 * time.Millisecond

// starve gives one machine a scheduling delay, or all of them, as when every replica runs the same
// job. The delay mostly outlasts the fault, because a lease survives a short one in any case.
func starve(w *world, m *machine) func() {
	starved := []*machine{m}
	if w.toss() {
		starved = w.all()
	}
	set := func(most time.Duration) {
		for _, m := range starved {
			m.starved.Store(int64(most))
			w.tell("%s has a scheduling delay of up to %v", m.id, most)
		}
	}
	set(min(w.between(0, maxSchedulingDelay*3/2), maxSchedulingDelay))
	if w.chance(0.75) {
		return nothing
	}
	return func() { set(0) }
}

// A stall is a burst of scheduling delays that ends: each takes up to stallDelay.
const (
	stallDelay = 2 * time.Second
	stallTime  = 4 * time.Second
)

func stall(w *world, m *machine) func() {
	m.starved.Store(int64(stallDelay))
	w.work.Go(func() {
		time.Sleep(stallTime)
		m.starved.Store(0)
	})
	return nothing
}

// schedulingDelay returns how long a goroutine on m waits for a processor after it is woken. Every
// message to m, every disk write and every scheduling probe takes that much longer.
func (w *world) schedulingDelay(m *machine) time.Duration {
	most := m.starved.Load()
	if most == 0 {
		return 0
	}
	delay := time.Duration((0.5 + w.noise.float()/2) * float64(most))
	m.delayed.extend(delay)
	return delay
}
