package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/transport"
)

const (
	lanDelay      = 100 * time.Microsecond
	lossRate      = 0.02 // the share of messages that a packet loss event drops
	maxPacketSize = 1400
)

// network applies the events of a scenario to a network in memory.
type network struct {
	*memnet.Network
	scenario Scenario
	crashed  []atomic.Bool // by node

	mu     sync.Mutex
	active []bool // by event
}

func newNetwork(s Scenario) *network {
	n := &network{Network: memnet.New(), scenario: s, crashed: make([]atomic.Bool, len(s.sites)), active: make([]bool, len(s.events))}
	n.updateLinks()
	return n
}

func hostName(node int) string { return fmt.Sprint("n", node) }

// play waits for the event with this index, applies it, and returns when the event has ended or will not end.
func (n *network) play(index int) {
	e := n.scenario.events[index]
	time.Sleep(e.at)
	switch e.kind {
	case crash:
		n.crashed[e.from].Store(true)
		n.Crash(hostName(e.from))
	case reset:
		n.Reset(hostName(e.from))
	default:
		n.setActive(index, true)
		if e.length > 0 {
			time.Sleep(e.length)
			n.setActive(index, false)
		}
	}
}

func (n *network) setActive(index int, active bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.active[index] = active
	n.updateLinks()
}

func (n *network) updateLinks() {
	for from := range n.scenario.sites {
		for to := range n.scenario.sites {
			n.SetLink(hostName(from), hostName(to), n.link(from, to))
		}
	}
}

// link returns the combined effect of the active events on one direction between two nodes.
func (n *network) link(from, to int) (l memnet.Link) {
	delay, maxJitter := lanDelay, time.Duration(1)
	if n.scenario.sites[from] != n.scenario.sites[to] {
		delay += n.scenario.distance
	}
	for i, e := range n.scenario.events {
		if !n.active[i] || from == to || !e.affects(from, to) {
			continue
		}
		switch e.kind {
		case nodeLatency, clusterLatency:
			delay = max(delay, e.delay)
		case jitter:
			maxJitter = max(maxJitter, e.delay)
		case loss:
			l.Lose = func() bool { return rand.Float64() < lossRate }
		case sizeLimit:
			l.MaxMessage = maxPacketSize
		default:
			l.Cut = true
		}
	}
	l.Delay = func() time.Duration { return delay + rand.N(maxJitter) }
	return l
}

// nodeNetwork is the network as one node sees it. A crash cannot end a node's goroutines, so it ends their dials.
type nodeNetwork struct {
	transport.Network
	crashed *atomic.Bool
}

// Dial implements transport.Network.
func (n nodeNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.crashed.Load() {
		return nil, net.ErrClosed
	}
	conn, err := n.Network.Dial(ctx, addr)
	if err == nil && n.crashed.Load() {
		conn.Close()
		return nil, net.ErrClosed
	}
	return conn, err
}
