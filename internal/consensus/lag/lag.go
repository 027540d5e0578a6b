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

	"github.com/raftlease/raftlease/internal/base/clock"
)

const (
	probeInterval     = time.Second      // time between two measurements of the scheduling delay
	peakPeriod        = 15 * time.Second // a peak delay is remembered for one to two of these periods, because load comes in bursts
	sampleLifetime    = 15 * time.Second // how long a measured round trip is remembered
	maxSamplesPerPeer = 16               // number of round trips that are remembered for each peer

	// A timeout must be long enough for delaysPerTimeout scheduling delays, and for roundTripsPerTimeout round trips to
	// a peer.
	delaysPerTimeout     = 8
	roundTripsPerTimeout = 3

	toleratedDelay  = 500 * time.Millisecond // the delay that every timeout tolerates without an extension
	maxExtraTimeout = 10 * time.Second
)

// Meter holds the measurements of one node. It is safe for concurrent use. A nil Meter adds nothing to timeouts.
type Meter struct {
	yield func()

	mu               sync.Mutex
	probeDue         time.Time        // when the current measurement of the scheduling delay is due to start
	lastDelay        time.Duration    // the latest delay
	peakDelays       [2]time.Duration // the highest sustained delay in the current peakPeriod and in the previous one
	periodStart      time.Time        // when the current peakPeriod began
	roundTripsByPeer map[string]samples
}

// samples are a peer's latest round trips, the oldest first.
type samples []sample

type sample struct {
	duration time.Duration
	endedAt  time.Time
}

// New returns a Meter. yield must return after all other runnable goroutines have had a turn; nil means
// runtime.Gosched.
func New(yield func()) *Meter {
	if yield == nil {
		yield = runtime.Gosched
	}
	return &Meter{yield: yield, periodStart: time.Now(), roundTripsByPeer: map[string]samples{}}
}

// Run measures the scheduling delay once per second, until ctx ends. A measurement that is overdue extends timeouts
// even before it has finished, because the first measurement under a sudden load takes long.
func (m *Meter) Run(ctx context.Context) {
	for ctx.Err() == nil {
		// Let this timer expire just after the other timers of the tick. Go runs only the goroutine of the last expired
		// timer ahead of the goroutines that are already waiting.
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
	return min(delaysPerTimeout*max(seen, time.Since(began)), maxExtraTimeout)
}

// finishProbe records the measured scheduling delay. A single long delay may be just a pause of the process, so the
// peak rises only after two long delays in a row.
func (m *Meter) finishProbe() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.Sub(m.periodStart) >= peakPeriod {
		m.peakDelays, m.periodStart = [2]time.Duration{0, m.peakDelays[0]}, now
	}
	delay := max(0, now.Sub(m.probeDue))
	m.peakDelays[0], m.lastDelay, m.probeDue = max(m.peakDelays[0], min(delay, m.lastDelay)), delay, time.Time{}
	for id, all := range m.roundTripsByPeer {
		m.roundTripsByPeer[id] = slices.DeleteFunc(all, func(s sample) bool { return now.Sub(s.endedAt) > sampleLifetime })
	}
	maps.DeleteFunc(m.roundTripsByPeer, func(_ string, all samples) bool { return len(all) == 0 })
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
	all := m.roundTripsByPeer[peer]
	if last := len(all) - 1; last >= 0 && took > time.Since(all[last].endedAt) {
		all[last].duration = max(all[last].duration, took)
		return
	}
	if len(all) == maxSamplesPerPeer {
		all = slices.Delete(all, 0, 1)
	}
	m.roundTripsByPeer[peer] = append(all, sample{took, time.Now()})
}

// secondLongest returns the second-longest round trip. The longest is ignored, because a short outage may have caused
// it.
func (all samples) secondLongest() time.Duration {
	var first, second time.Duration
	for _, s := range all {
		first, second = max(first, s.duration), max(second, min(first, s.duration))
	}
	return second
}

// Delay returns the highest sustained scheduling delay of the past 15 to 30 s.
func (m *Meter) Delay() time.Duration {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(m.peakDelays[0], m.peakDelays[1])
}

// Extra returns the time to add to a timeout that depends on both this process and a peer.
func (m *Meter) Extra() time.Duration { return m.extraTimeout(true) }

// OwnExtra returns the time to add to a timeout that depends only on this process.
func (m *Meter) OwnExtra() time.Duration { return m.extraTimeout(false) }

func (m *Meter) extraTimeout(withPeers bool) time.Duration {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delay := max(m.peakDelays[0], m.peakDelays[1], m.lastDelay)
	if !m.probeDue.IsZero() {
		delay = max(delay, time.Since(m.probeDue))
	}
	need := delaysPerTimeout * min(delay, maxExtraTimeout)
	if withPeers {
		for _, s := range m.roundTripsByPeer {
			need = max(need, roundTripsPerTimeout*s.secondLongest())
		}
	}
	return min(max(0, need-toleratedDelay), maxExtraTimeout)
}
