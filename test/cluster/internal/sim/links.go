package sim

import (
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// setLink configures the link from one machine to another. In addition to the faults in l, every message has some
// latency, and is delayed while either machine is suspended. w.mu is held.
func (w *world) setLink(from, to string, l memnet.Link) {
	a, b := w.machines[from], w.machines[to]
	w.hosts.setClock(b.host, b.clock)
	path := w.pathBetween(a.host, b.host)
	if path.configuredCondition == failed && !l.Cut {
		path.cutEndedAt = time.Now()
	}
	path.configuredCondition = linkCondition(l)
	path.configuredDistance = func() time.Duration {
		far := max(a.networkDelay.Load(), b.networkDelay.Load())
		if a.site.Load() != b.site.Load() {
			far = max(far, w.siteDistance.Load())
		}
		return time.Duration(far)
	}
	linkDelay, distance := l.Delay, path.configuredDistance
	l.Delay = func() time.Duration {
		asleep, slow := max(a.clock.remainingSuspend(), b.clock.remainingSuspend()), w.schedulingDelay(b)
		far := distance()
		base := time.Duration(0)
		if linkDelay == nil {
			base = w.baseLatency()
		} else {
			slow += linkDelay()
		}
		if l.Lose != nil || l.Bandwidth > 0 {
			path.slow.extend(linkRecoveryTime)
		}
		if l.Bandwidth > 0 { // a full window keeps its bandwidth after the link is repaired
			path.slow.extend(windowSize * time.Second / time.Duration(l.Bandwidth))
		}
		path.slow.extend(asleep + 2*slow) // a dial incurs the delay twice
		path.distant.extend(2 * far)
		if far > maxDistance {
			path.remote.extend(2 * far)
		}
		return asleep + slow + far + base
	}
	w.network.SetLink(a.host, b.host, l)
}

// delayGranularity is the unit to which short delays are rounded down. Rounding makes events coincide in virtual time,
// so that the scheduler decides their order and races are exercised.
const delayGranularity = 100 * time.Microsecond

// baseLatency returns a random duration for a message on a healthy link, or a write to a healthy disk.
func (w *world) baseLatency() time.Duration {
	return time.Duration(w.latencyRand.float() * float64(time.Millisecond)).Truncate(delayGranularity)
}

// setLinksLocked sets the links between m and all other machines, in one direction or both. w.mu is held.
func (w *world) setLinksLocked(m *machine, to, from bool, l memnet.Link) {
	for _, id := range w.machineIDs {
		if id == m.id {
			continue
		}
		if to {
			w.setLink(id, m.id, l)
		}
		if from {
			w.setLink(m.id, id, l)
		}
	}
}

// setLinks sets the links between m and all others in both directions. It takes w.mu.
func (w *world) setLinks(m *machine, l memnet.Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setLinksLocked(m, true, true, l)
}

// drawDirections chooses at random whether a fault affects the links to a machine, the links from it, or both.
func (w *world) drawDirections() (to, from bool) {
	switch {
	case w.chance(0.25):
		return false, true
	case w.chance(0.3):
		return true, false
	}
	return true, true
}

func cutOff(w *world, m *machine) func() {
	to, from := w.drawDirections()
	w.setLinksLocked(m, to, from, memnet.Link{Cut: true})
	return func() { w.setLinksLocked(m, to, from, memnet.Link{}) }
}

func cutLink(w *world, m *machine) func() {
	other := w.randomOther(m)
	if other == nil {
		return noop
	}
	from, to := m.id, other.id
	if w.chance(0.5) {
		from, to = to, from
	}
	w.setLink(from, to, memnet.Link{Cut: true})
	return func() { w.setLink(from, to, memnet.Link{}) }
}

// partition splits the machines into two groups that cannot reach each other.
func partition(w *world, _ *machine) func() {
	var groups [2][]string
	for _, id := range w.machineIDs {
		side := 0
		if w.coinFlip() {
			side = 1
		}
		groups[side] = append(groups[side], id)
	}
	set := func(l memnet.Link) {
		for _, a := range groups[0] {
			for _, b := range groups[1] {
				w.setLink(a, b, l)
				w.setLink(b, a, l)
			}
		}
	}
	set(memnet.Link{Cut: true})
	return func() { set(memnet.Link{}) }
}

// slowLinkDelay returns the delay of a message on a slow link: usually short, sometimes long.
func (w *world) slowLinkDelay() time.Duration {
	d := time.Duration(w.latencyRand.float() * float64(60*time.Millisecond))
	if w.latencyRand.float() < 0.1 {
		d += time.Duration(w.latencyRand.float() * float64(1500*time.Millisecond))
	}
	return d
}

func slowDownLinks(w *world, m *machine) func() {
	to, from := w.chance(0.7), w.chance(0.7)
	w.setLinksLocked(m, to, from, memnet.Link{Delay: w.slowLinkDelay})
	return func() { w.setLinksLocked(m, to, from, memnet.Link{}) }
}

// minBandwidth is the lowest bandwidth at which a node's timeouts are still long enough, in bytes per second.
const minBandwidth = 64 << 10

// windowSize is how many bytes package memnet queues on a connection.
const windowSize = 1 << 20

// lowBandwidthLink returns a link with a bandwidth of 64 KiB/s to 1 MiB/s.
func (w *world) lowBandwidthLink() memnet.Link {
	return memnet.Link{Bandwidth: minBandwidth << int(5*w.randomFloat())}
}

func limitBandwidth(w *world, m *machine) func() {
	w.setLinksLocked(m, true, true, w.lowBandwidthLink())
	return func() { w.setLinksLocked(m, true, true, memnet.Link{}) }
}

func makeLinksLossy(w *world, m *machine) func() {
	w.setLinksLocked(m, true, true, memnet.Link{Lose: func() bool { return w.latencyRand.float() < 0.02 }})
	return func() { w.setLinksLocked(m, true, true, memnet.Link{}) }
}

// maxDistance is the longest one-way network delay that the availability guarantee covers.
const maxDistance = 300 * time.Millisecond

// makeDistant adds latency between a machine and all others, usually for the rest of the run.
func makeDistant(w *world, m *machine) func() {
	m.networkDelay.Store(int64(min(w.randomDuration(0, 2*maxDistance), maxDistance)))
	if w.chance(0.75) {
		return noop
	}
	return func() { m.networkDelay.Store(0) }
}

const (
	// maxLatency is the longest one-way network delay at which a majority must still grant leases, although the
	// availability guarantee has no bound for it.
	maxLatency = 700 * time.Millisecond
	// latencyRecoveryTime is how long a node may take to notice that such a delay has ended.
	latencyRecoveryTime = 7 * time.Second
)

// raiseLatency suddenly slows down the paths of one machine, or all paths. The repair speeds them up again.
func raiseLatency(w *world, m *machine) func() {
	slowed, delay := []*machine{m}, w.randomDuration(100*time.Millisecond, maxLatency)
	if w.chance(0.7) {
		slowed = w.allMachines()
	}
	set := func(delay time.Duration) {
		for _, m := range slowed {
			m.networkDelay.Store(int64(delay))
		}
	}
	set(delay)
	return func() { set(0) }
}

// partitionPartially cuts one or two links, and either some or all links of m. Sometimes it first spreads the machines over
// three sites, for the rest of the run.
func partitionPartially(w *world, m *machine) func() {
	if w.siteDistance.Load() == 0 && w.chance(0.1) {
		w.siteDistance.Store(int64(w.randomDuration(time.Millisecond, maxDistance)))
		for _, m := range w.allMachines() {
			m.site.Store(int64(3 * w.randomFloat()))
		}
	}
	var links [][2]*machine
	isolated := w.coinFlip()
	for _, other := range w.allMachines() {
		if other != m && (isolated || w.coinFlip()) {
			links = append(links, [2]*machine{m, other})
		}
	}
	for range 1 + int(2*w.randomFloat()) {
		if a := w.randomOther(m); a != nil {
			links = append(links, [2]*machine{a, w.randomOther(a)})
		}
	}
	set := func(l memnet.Link) {
		for _, ends := range links {
			w.setLink(ends[0].id, ends[1].id, l)
			w.setLink(ends[1].id, ends[0].id, l)
		}
	}
	set(memnet.Link{Cut: true})
	return func() { set(memnet.Link{}) }
}

// maxPacketSize is the size above which a path with a wrong MTU drops packets.
const maxPacketSize = 1400

// dropLargePackets simulates a wrong MTU on the paths to a machine, the paths from it, or both.
func dropLargePackets(w *world, m *machine) func() {
	to, from := w.drawDirections()
	w.setLinksLocked(m, to, from, memnet.Link{MaxMessage: maxPacketSize})
	return func() { w.setLinksLocked(m, to, from, memnet.Link{}) }
}

// proxyReloadTime is how long a reloading proxy refuses connections.
const proxyReloadTime = 30 * time.Millisecond

// resetConnections reloads the proxy in front of one machine, or all proxies.
func resetConnections(w *world, m *machine) func() {
	if w.coinFlip() {
		w.reloadProxies(proxyReloadTime, m)
	} else {
		w.reloadProxies(proxyReloadTime, w.allMachines()...)
	}
	return noop
}

// reloadProxies resets the connections of machines, and refuses new connections for the duration length. w.mu is held.
func (w *world) reloadProxies(length time.Duration, machines ...*machine) {
	for _, m := range machines {
		w.hosts.refuse(m.host, length)
		w.network.Reset(m.host)
	}
}
