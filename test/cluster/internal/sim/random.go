package sim

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// lockedRand is a random generator that is safe for concurrent use.
type lockedRand struct {
	mu  sync.Mutex
	rng *rand.Rand
}

// float returns a random number in [0, 1).
func (s *lockedRand) float() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.Float64()
}

func (w *world) randomFloat() float64 { return w.faultRand.float() }

// randomDuration returns a random duration in [low, high).
func (w *world) randomDuration(low, high time.Duration) time.Duration {
	return low + time.Duration(w.randomFloat()*float64(high-low))
}

func (w *world) coinFlip() bool { return w.chance(0.5) }

func (w *world) chance(p float64) bool { return w.randomFloat() < p }

// forkRand returns a new random generator for use by one goroutine. The generator is seeded from w.faultRand.
func (w *world) forkRand() *rand.Rand {
	w.faultRand.mu.Lock()
	defer w.faultRand.mu.Unlock()
	return rand.New(rand.NewPCG(w.opts.Seed, w.faultRand.rng.Uint64()))
}

// afterRandomDelay calls f in the background after a random delay of up to maxDelay.
func (w *world) afterRandomDelay(maxDelay time.Duration, f func()) {
	d := time.Duration(w.randomFloat() * float64(maxDelay))
	w.goroutines.Go(func() {
		time.Sleep(d)
		f()
	})
}

// randomProcess returns the process of a random machine, or nil if that machine is down. w.mu is held.
func (w *world) randomProcess() *process {
	return w.machines[w.machineIDs[int(w.randomFloat()*float64(len(w.machineIDs)))]].process
}

// randomOther returns a random machine other than m, or nil if there is none. w.mu is held.
func (w *world) randomOther(m *machine) *machine {
	others := slices.DeleteFunc(slices.Clone(w.machineIDs), func(id string) bool { return id == m.id })
	if len(others) == 0 {
		return nil
	}
	return w.machines[others[int(w.randomFloat()*float64(len(others)))]]
}
