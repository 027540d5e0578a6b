package clock

import (
	"sync/atomic"
	"time"
)

const (
	// rawReadInterval is how long a reading of the raw clock is reused, because each is a system call. The slew that
	// goes unnoticed meanwhile, plus the duration of a reading, is below 0.1 ms at each end of an interval. That error
	// does not accumulate, and the drift allowance of a TTL of one second is 2 ms.
	rawReadInterval = 500 * time.Microsecond
	// maxRawReadTime is how long a reading of the raw clock may take before it counts as interrupted.
	maxRawReadTime = 20 * time.Microsecond
)

// lead is how far the monotonic clock is ahead of the raw clock. Only slewing changes it.
type lead struct {
	low, high time.Duration // its bounds, because the two clocks cannot be read at the same instant
	readAt    time.Duration // on the monotonic clock
}

// leadMeter measures the lead. It is safe for concurrent use.
type leadMeter struct {
	monotonic func() time.Duration
	raw       func() (time.Duration, bool)
	latest    atomic.Pointer[lead]
}

// measure returns a recent lead, or nil if there is no raw clock. now is a reading of the monotonic clock that the
// caller has just taken. An interrupted reading is repeated, with a growing limit so that this ends on any machine.
func (m *leadMeter) measure(now time.Duration) *lead {
	if l := m.latest.Load(); l != nil && now-l.readAt < rawReadInterval {
		return l
	}
	for limit := maxRawReadTime; ; limit *= 2 {
		raw, ok := m.raw()
		if !ok {
			return nil
		}
		after := m.monotonic()
		if after-now <= limit {
			l := &lead{low: now - raw, high: after - raw, readAt: after}
			m.latest.Store(l)
			return l
		}
		now = after
	}
}
