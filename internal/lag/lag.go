// Package lag measures the scheduling delay of this process and the response times of its peers, so
// that timeouts can adapt to load. [Meter.Run] and [Meter.Observe] collect the samples, and
// [Meter.Extra] returns how much to add to a timeout.
//
// An embedded node shares the Go scheduler with its service. A goroutine that the network or a disk
// wakes waits behind every runnable goroutine, about 10 ms each, so a busy service delays each step
// of a request. A fixed timeout would either expire then or make every failover slow. No guarantee
// depends on any timeout that this package extends.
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
	probePause  = time.Second           // between two measurements of the scheduling delay
	updatePause = 50 * time.Millisecond // between two updates while a measurement is overdue
	peakTime    = 15 * time.Second      // a delay is remembered for one to two such periods, as load comes in bursts
	peerTime    = 10 * time.Second      // after which a peer's samples are forgotten

	// A timeout has to allow for this many scheduling delays, or for this many of a peer's samples.
	delaysPerTimeout  = 8
	samplesPerTimeout = 3

	maxExtra = 10 * time.Second
)

// Meter holds the measurements of one node. It is safe for concurrent use. A nil Meter extends nothing.
type Meter struct {
	base time.Duration

	mu      sync.Mutex
	yield   func()           // see Run
	probing time.Time        // when the current probe was due
	last    time.Duration    // the latest delay
	peaks   [2]time.Duration // of this period and the one before
	period  time.Time        // when this period began
	peers   map[string]*samples
}

// samples are the latest times that a peer took.
type samples struct {
	ring   [16]time.Duration
	latest int       // index in ring
	at     time.Time // when the first sample of that slot ended
}

// New returns a Meter for a node whose failure detection takes base when nothing is slow.
func New(base time.Duration) *Meter {
	return &Meter{base: base, period: time.Now(), peers: map[string]*samples{}}
}

// Run measures the scheduling delay until ctx ends. yield waits for a turn behind all runnable
// goroutines; nil means runtime.Gosched. Run calls update around each measurement and, from another
// goroutine, while one is overdue: under a sudden load, the first one takes longer than base.
func (m *Meter) Run(ctx context.Context, yield func(), update func()) {
	if yield == nil {
		yield = runtime.Gosched
	}
	for {
		// Of the timers that expire together, only the last one's goroutine runs ahead of those that wait.
		pause := clock.UntilTick(probePause) + 50*time.Microsecond
		m.mu.Lock()
		m.yield, m.probing = yield, time.Now().Add(pause)
		m.mu.Unlock()
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			m.measured() // or the probe would count as overdue for ever
			return
		}
		update() // the timer itself may have been late
		stop := repeat(updatePause, update)
		yield()
		stop()
		m.measured()
		update()
	}
}

// Probe measures the scheduling delay now. Run measures it only once per second, so call
// Probe before acting on a timeout that a sudden load could explain.
func (m *Meter) Probe() {
	if m == nil {
		return
	}
	m.mu.Lock()
	yield, began := m.yield, time.Now()
	m.mu.Unlock()
	if yield != nil {
		yield()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = max(m.last, time.Since(began))
}

// repeat calls f at every interval until stop is called. Go runs the goroutine of an expired timer
// ahead of those that are waiting, so f is usually on time in a busy process too.
func repeat(interval time.Duration, f func()) (stop func()) {
	var mu sync.Mutex
	var timer *time.Timer
	stopped := false
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(interval, func() {
		mu.Lock()
		defer mu.Unlock()
		if !stopped {
			f()
			timer.Reset(interval)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		timer.Stop()
	}
}

// measured ends a probe. One long delay is a pause of the process, so only two in a row make a peak.
func (m *Meter) measured() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.Sub(m.period) >= peakTime {
		m.peaks, m.period = [2]time.Duration{0, m.peaks[0]}, now
	}
	delay := max(0, now.Sub(m.probing))
	m.peaks[0], m.last, m.probing = max(m.peaks[0], min(delay, m.last)), delay, time.Time{}
	maps.DeleteFunc(m.peers, func(_ string, s *samples) bool { return now.Sub(s.at) > peerTime })
}

// Observe notes how long a peer took: a round trip, or the gap between two messages of a leader.
// Samples that overlap in time count as one: when a partition heals, every request that it held back
// reports the length of that one outage.
func (m *Meter) Observe(peer string, took time.Duration) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.peers[peer]
	if s == nil {
		s = &samples{}
		m.peers[peer] = s
	}
	if took <= time.Since(s.at) {
		s.latest, s.at = (s.latest+1)%len(s.ring), time.Now()
		s.ring[s.latest] = 0
	}
	s.ring[s.latest] = max(s.ring[s.latest], took)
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
func (m *Meter) Extra() time.Duration { return m.extra(func(string) bool { return true }) }

// ExtraFor returns what to add to a timeout that covers this process and one peer.
func (m *Meter) ExtraFor(peer string) time.Duration {
	return m.extra(func(id string) bool { return id == peer })
}

// OwnExtra returns what to add to a timeout that covers this process alone.
func (m *Meter) OwnExtra() time.Duration { return m.extra(func(string) bool { return false }) }

func (m *Meter) extra(counts func(peer string) bool) time.Duration {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delay := max(m.peaks[0], m.peaks[1], m.last)
	if !m.probing.IsZero() {
		delay = max(delay, time.Since(m.probing))
	}
	need := delaysPerTimeout * min(delay, maxExtra)
	for id, s := range m.peers {
		if counts(id) {
			sorted := s.ring
			slices.Sort(sorted[:])
			need = max(need, samplesPerTimeout*sorted[len(sorted)-2]) // the longest may be a short outage
		}
	}
	return min(max(0, need-m.base), maxExtra)
}
