// Package lag measures the scheduling delay of this process and the response times of its peers, so
// that timeouts can adapt to load.
//
// An embedded node shares the Go scheduler with its service. A goroutine that the network or a disk
// wakes waits behind every runnable goroutine, about 10 ms each, so a busy service delays each step
// of a request. A fixed timeout would either expire then or make every failover slow.
//
// [Meter.Extra] remembers recent delays, and suits a timeout that must be chosen in advance, such as
// that of a request. [Meter.Allowance] measures the present delay, and suits a decision that must not
// depend on the past, such as whether a leader has failed.
package lag

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/clock"
)

const (
	probeInterval  = time.Second      // between two measurements of the scheduling delay
	peakPeriod     = 15 * time.Second // a delay is remembered for one to two such periods, as load comes in bursts
	sampleLifetime = 15 * time.Second // after which a round trip is forgotten
	maxSamples     = 16               // per peer

	// A timeout must allow for this many scheduling delays, or for this many round trips to a peer.
	delaysPerTimeout  = 8
	samplesPerTimeout = 3

	toleratedDelay = 500 * time.Millisecond // the delay that every timeout tolerates without an extension
	maxExtra       = 10 * time.Second
)

// Meter holds the measurements of one node. It is safe for concurrent use. A nil Meter extends nothing.
type Meter struct {
	yield func()

	mu          sync.Mutex
	probeDue    time.Time        // when the current probe was due
	lastDelay   time.Duration    // the latest delay
	peaks       [2]time.Duration // the highest lasting delay of this period and of the previous one
	periodStart time.Time        // when this period began
	peers       map[string]samples
}

// samples are a peer's latest round trips, the oldest first.
type samples []sample

type sample struct {
	took  time.Duration
	ended time.Time
}

// New returns a Meter. yield must return after all other runnable goroutines have had a turn; nil means
// runtime.Gosched.
func New(yield func()) *Meter {
	if yield == nil {
		yield = runtime.Gosched
	}
	return &Meter{yield: yield, periodStart: time.Now(), peers: map[string]samples{}}
}

// Run measures the scheduling delay once per second, until ctx ends. An overdue measurement counts before it has
// finished, because the first one under a sudden load takes long.
func (m *Meter) Run(ctx context.Context) {
	for ctx.Err() == nil {
		// Expire just after the tick's other timers: only the last one's goroutine runs ahead of the waiting
		// goroutines.
		pause := clock.UntilTick(probeInterval) + 50*time.Microsecond
		m.mu.Lock()
		m.probeDue = time.Now().Add(pause)
		m.mu.Unlock()
		select {
		case <-time.After(pause):
			m.yield()
		case <-ctx.Done():
		}
		m.finishProbe()
	}
}

// Allowance measures the scheduling delay now, and returns how much longer to wait for a message
// that is due. seen is a delay that the caller has just observed itself, such as that of a timer.
func (m *Meter) Allowance(seen time.Duration) time.Duration {
	if m == nil {
		return 0
	}
	began := time.Now()
	m.yield()
	return min(delaysPerTimeout*max(seen, time.Since(began)), maxExtra)
}

// finishProbe records the probe's delay. A single long delay is a pause of the process, so only two consecutive ones
// make a peak.
func (m *Meter) finishProbe() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.Sub(m.periodStart) >= peakPeriod {
		m.peaks, m.periodStart = [2]time.Duration{0, m.peaks[0]}, now
	}
	delay := max(0, now.Sub(m.probeDue))
	m.peaks[0], m.lastDelay, m.probeDue = max(m.peaks[0], min(delay, m.lastDelay)), delay, time.Time{}
	for id, all := range m.peers {
		m.peers[id] = slices.DeleteFunc(all, func(s sample) bool { return now.Sub(s.ended) > sampleLifetime })
	}
	maps.DeleteFunc(m.peers, func(_ string, all samples) bool { return len(all) == 0 })
}

// Observe records the duration of a round trip to a peer.
// Samples that overlap in time count as one: when a partition heals, every request that it held back
// reports the length of that one outage.
func (m *Meter) Observe(peer string, took time.Duration) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.peers[peer]
	if last := len(all) - 1; last >= 0 && took > time.Since(all[last].ended) {
		all[last].took = max(all[last].took, took)
		return
	}
	if len(all) == maxSamples {
		all = slices.Delete(all, 0, 1)
	}
	m.peers[peer] = append(all, sample{took, time.Now()})
}

// secondLongest ignores the longest round trip, which may be a short outage.
func (all samples) secondLongest() time.Duration {
	var first, second time.Duration
	for _, s := range all {
		first, second = max(first, s.took), max(second, min(first, s.took))
	}
	return second
}

// Delay returns the highest scheduling delay that has lasted in the past 15 to 30 s.
func (m *Meter) Delay() time.Duration {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(m.peaks[0], m.peaks[1])
}

// Extra returns what to add to a timeout that covers this process and any peer.
func (m *Meter) Extra() time.Duration { return m.extra(true) }

// OwnExtra returns what to add to a timeout that covers this process alone.
func (m *Meter) OwnExtra() time.Duration { return m.extra(false) }

func (m *Meter) extra(withPeers bool) time.Duration {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delay := max(m.peaks[0], m.peaks[1], m.lastDelay)
	if !m.probeDue.IsZero() {
		delay = max(delay, time.Since(m.probeDue))
	}
	need := delaysPerTimeout * min(delay, maxExtra)
	if withPeers {
		for _, s := range m.peers {
			need = max(need, samplesPerTimeout*s.secondLongest())
		}
	}
	return min(max(0, need-toleratedDelay), maxExtra)
}
