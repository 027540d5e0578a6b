package scenario

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Scenario describes a cluster and what happens to its network. Nodes are numbered from 0, and node 0 leads when the
// first event occurs.
type Scenario struct {
	Seed       uint64
	fastTiming bool
	sites      []int           // the site of each node
	distance   time.Duration   // the one-way delay between two sites
	writeTimes []time.Duration // how long a disk write takes on each node
	events     []event
}

// event is a fault of the network.
type event struct {
	kind     eventKind
	at       time.Duration // counted from the start of the measurement
	length   time.Duration // 0 for a fault that lasts until the end
	from, to int           // the affected node, and the other end of an affected link
	delay    time.Duration // the one-way delay of a latency or jitter event
}

type eventKind string

const (
	crash          eventKind = "crash"
	isolation      eventKind = "isolation"
	inboundCut     eventKind = "inbound cut"
	outboundCut    eventKind = "outbound cut"
	linkCut        eventKind = "link cut"
	reset          eventKind = "connection reset"
	nodeLatency    eventKind = "latency"
	clusterLatency eventKind = "latency everywhere"
	jitter         eventKind = "jitter"
	loss           eventKind = "packet loss"
	sizeLimit      eventKind = "large packets lost"
)

// eventKinds lists the kinds to draw from. The more interesting ones occur twice.
var eventKinds = []eventKind{
	crash, isolation, isolation, inboundCut, outboundCut, linkCut, linkCut, reset, nodeLatency, clusterLatency, clusterLatency,
	jitter, loss, sizeLimit,
}

const (
	// eventPeriod is the time within which all events begin.
	eventPeriod = 10 * time.Second
	// settleTime is how long a run continues after the last event has begun. It exceeds the default TTL.
	settleTime = 20 * time.Second
)

// Draw returns the scenario of a seed.
func Draw(seed uint64) Scenario {
	rng := rand.New(rand.NewPCG(seed, 0))
	between := func(low, high time.Duration) time.Duration {
		return (low + time.Duration(rng.Int64N(int64(high-low)))).Round(time.Millisecond)
	}
	s := Scenario{Seed: seed, fastTiming: rng.IntN(5) == 0}
	if rng.IntN(2) == 0 {
		s.distance = between(time.Millisecond, 200*time.Millisecond)
	}
	nodes := []int{3, 3, 5}[rng.IntN(3)]
	for range nodes {
		s.sites = append(s.sites, rng.IntN(3))
		s.writeTimes = append(s.writeTimes, []time.Duration{1, 1, 2, 5, 10}[rng.IntN(5)]*time.Millisecond)
	}
	for range 1 + rng.IntN(3) {
		e := event{kind: eventKinds[rng.IntN(len(eventKinds))], at: between(0, eventPeriod)}
		if rng.IntN(2) == 0 {
			e.from = rng.IntN(nodes)
		}
		e.to = (e.from + 1 + rng.IntN(nodes-1)) % nodes
		e.delay = between(50*time.Millisecond, 700*time.Millisecond)
		if rng.IntN(5) < 2 && e.kind != crash && e.kind != reset {
			e.length = between(100*time.Millisecond, 8*time.Second)
		}
		s.events = append(s.events, e)
	}
	return s
}

// length returns how long the measurement lasts.
func (s Scenario) length() (length time.Duration) {
	for _, e := range s.events {
		length = max(length, e.at+settleTime)
	}
	return length
}

// String describes the scenario in one line.
func (s Scenario) String() string {
	parts := []string{fmt.Sprintf("%d voters", len(s.sites))}
	if s.distance > 0 {
		parts[0] += fmt.Sprintf(" on sites %v, %v apart", s.sites, s.distance)
	}
	if s.fastTiming {
		parts[0] += ", TimingFast"
	}
	for _, e := range s.events {
		parts = append(parts, e.String())
	}
	return strings.Join(parts, "; ")
}

func (e event) String() string {
	text := fmt.Sprintf("at %v %s", e.at, e.kind)
	switch e.kind {
	case clusterLatency:
		text += fmt.Sprintf(" of %v", e.delay)
	case nodeLatency, jitter:
		text += fmt.Sprintf(" of %v at node %d", e.delay, e.from)
	case linkCut:
		text += fmt.Sprintf(" between nodes %d and %d", e.from, e.to)
	default:
		text += fmt.Sprintf(" at node %d", e.from)
	}
	if e.length > 0 {
		text += fmt.Sprintf(" for %v", e.length)
	}
	return text
}

// affects reports whether the event applies to the messages from one node to another.
func (e event) affects(from, to int) bool {
	switch e.kind {
	case clusterLatency:
		return true
	case inboundCut:
		return to == e.from
	case outboundCut:
		return from == e.from
	case linkCut:
		return (from == e.from && to == e.to) || (from == e.to && to == e.from)
	default:
		return from == e.from || to == e.from
	}
}
