package intake

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// For engagedTime a Throttle allows rate bytes a second for each processor, of which rateSaved can be saved up.
const (
	engagedTime = time.Second
	rate        = 8 << 20
	rateSaved   = 20 * time.Millisecond
)

// Throttle holds connections to a rate while the process is short of processors, so that a flood leaves
// some idle (G8). At other times honest load meets no rate. Work that is not reading counts in bytes too;
// see Paced.Spend.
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

// reserve counts so many bytes, and returns how long to wait for them.
func (t *Throttle) reserve(bytes int64) time.Duration {
	if !t.engaged() {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	wait := max(time.Until(t.paid), -rateSaved) + time.Duration(bytes)*time.Second/time.Duration(rate*runtime.GOMAXPROCS(0))
	t.paid = time.Now().Add(wait)
	return wait
}
