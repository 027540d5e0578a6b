package waiting

import (
	"sync"
	"time"
)

// waitMeter measures the longest wait of a replica; see Result.Waits. It is safe for concurrent use.
type waitMeter struct {
	mu      sync.Mutex
	waiting int           // callers
	updated time.Time     // when waiting last changed
	starved time.Duration // the time since the last grant during which a caller waited
	longest time.Duration
}

// beginWait counts a waiting caller until end is called.
func (m *waitMeter) beginWait() (end func(granted bool)) {
	m.update(1, false)
	return func(granted bool) { m.update(-1, granted) }
}

func (m *waitMeter) update(callers int, granted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting > 0 {
		m.starved += time.Since(m.updated)
	}
	m.waiting, m.updated, m.longest = m.waiting+callers, time.Now(), max(m.longest, m.starved)
	if granted {
		m.starved = 0
	}
}
