package admission

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// For engagedTime a Throttle allows work for one throttleShare of the processors. It saves up for throttleSaved.
const (
	engagedTime   = time.Second
	throttleShare = 4
	throttleSaved = 20 * time.Millisecond
)

// Throttle holds work to a rate while the process is short of processors, so that a flood leaves some
// idle (G8). At other times honest load meets no rate. The cost of work is an estimate of its processor
// time on a slow machine, not a measurement: the program around a node has work of its own.
//
// The zero value is ready, and a nil Throttle never engages. Safe for concurrent use.
type Throttle struct {
	since atomic.Pointer[time.Time] // when it was last engaged

	mu   sync.Mutex
	paid time.Time // up to when the rate is used
}

func (t *Throttle) engage() {
	if t != nil {
		t.since.Store(new(time.Now()))
	}
}

func (t *Throttle) engaged() bool { return t != nil && within(t.since.Load(), engagedTime) }

// reserve counts work of this cost, and returns how long to wait for it.
func (t *Throttle) reserve(cost time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	wait := max(time.Until(t.paid), -throttleSaved) + cost*throttleShare/time.Duration(runtime.GOMAXPROCS(0))
	t.paid = time.Now().Add(wait)
	return wait
}
