package sim

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// condition is how well a machine, or the path between two machines, works at one moment. The
// availability check derives it from the injected faults, not from what the nodes conclude.
type condition int

const (
	healthy     condition = iota
	distantPath           // a path with a delay of up to maxDistance
	remotePath            // a path with a delay of up to maxLatency
	sizeLimited           // a path that drops large packets
	inboundCut            // the paths to a machine are cut, but not those from it
	degraded              // slow or lossy, so no availability bound applies
	failed                // no message passes
)

// linkRecoveryTime is how long a connection may need to recover from packet loss or low bandwidth.
const linkRecoveryTime = 10 * time.Second

// busyPeriod tracks how long a fault still has an effect, for example until a delayed message has arrived.
type busyPeriod struct{ until atomic.Int64 }

// extend makes the period last for at least delay from now. It is safe for concurrent use.
func (b *busyPeriod) extend(delay time.Duration) {
	if delay <= 0 {
		return
	}
	until := time.Now().Add(delay).UnixNano()
	for {
		old := b.until.Load()
		if old >= until || b.until.CompareAndSwap(old, until) {
			return
		}
	}
}

func (b *busyPeriod) active() bool { return time.Now().UnixNano() < b.until.Load() }

func (b *busyPeriod) remaining() time.Duration { return time.Until(time.Unix(0, b.until.Load())) }

// maxRaftBackoff is the longest time for which a leader of hashicorp/raft waits after failed appends or snapshots.
const maxRaftBackoff = 10240 * time.Millisecond

// crashLoop counts how often a machine's node has failed in quick succession. Each snapshot that fails with it lengthens
// the leader's backoff, which docs/reference/limits.md lists as an exception to G9. world.mu guards it.
type crashLoop struct {
	failures       int
	snapshotFailed bool
	recent         busyPeriod
}

func (c *crashLoop) noteFailure(inSnapshot bool) {
	if !c.recent.active() {
		c.failures, c.snapshotFailed = 0, false
	}
	c.failures++
	c.snapshotFailed = c.snapshotFailed || inSnapshot
	c.recent.extend(maxRestartDelay + maxRaftBackoff)
}

func (c *crashLoop) delaysReplication() bool {
	return c.failures >= 4 && c.snapshotFailed && c.recent.active()
}

// path is the state of the network in one direction between two hosts.
type path struct {
	configuredCondition   condition            // guarded by world.mu
	cutEndedAt            time.Time            // when a cut last ended; guarded by world.mu
	configuredDistance    func() time.Duration // returns the present one-way delay; guarded by world.mu
	slow, distant, remote busyPeriod
}

// distance returns the one-way delay of a path that has no other fault. w.mu is held.
func (p *path) distance() time.Duration {
	if p.configuredDistance == nil {
		return 0
	}
	return p.configuredDistance()
}

// pathBetween returns the path from one host to another. w.mu is held.
func (w *world) pathBetween(from, to string) *path {
	key := [2]string{from, to}
	if w.paths[key] == nil {
		w.paths[key] = &path{}
	}
	return w.paths[key]
}

func linkCondition(l memnet.Link) condition {
	switch {
	case l.Cut:
		return failed
	case l.Delay != nil || l.Lose != nil || l.Bandwidth > 0:
		return degraded
	case l.MaxMessage > 0:
		return sizeLimited
	}
	return healthy
}

// pathCondition returns the condition of the worse direction between two hosts. w.mu is held.
func (w *world) pathCondition(a, b string) (worst condition) {
	for _, p := range []*path{w.pathBetween(a, b), w.pathBetween(b, a)} {
		if p.configuredCondition == failed && time.Since(p.cutEndedAt) <= sampleInterval { // the path was repaired and cut again between two samples
			return degraded
		}
		worst = max(worst, p.configuredCondition)
		switch {
		case p.slow.active():
			worst = max(worst, degraded)
		case p.remote.active(), p.distance() > maxDistance:
			worst = max(worst, remotePath)
		case p.distant.active(), p.distance() > 0:
			worst = max(worst, distantPath)
		}
	}
	return worst
}

// conditionBetween returns the condition of the path between two nodes. It is degraded if either needs a lookup that
// DNS cannot serve. w.mu is held.
func (w *world) conditionBetween(a, b runningNode) condition {
	c := w.pathCondition(a.process.host, b.process.host)
	bothRun := a.address != "" && b.address != ""
	if bothRun && !(a.process.net.canFind(b.address) && b.process.net.canFind(a.address)) {
		return max(c, degraded)
	}
	return c
}

// runningNode is a node that is running Raft.
type runningNode struct {
	process   *process
	address   string
	status    raftlease.Status
	condition condition
}

// runningNodes returns all nodes that can still send messages. That includes nodes that are closing and nodes whose
// disk has moved. w.mu is held.
func (w *world) runningNodes() (all []runningNode) {
	for _, p := range w.processes {
		node := p.node()
		if node == nil || p.crashed.Load() || isClosed(node) {
			continue
		}
		r := runningNode{process: p, status: node.Status(), condition: degraded}
		m := w.machines[r.status.ID]
		switch {
		case p.clock.remainingSuspend() > 0:
			r.condition = failed
		case m == nil || m.process != p || m.opening || m.leaving || !slices.Contains([]string{"follower", "candidate", "leader"}, r.status.State):
		case m.crashLoop.delaysReplication():
		case m.disk.isHealthy() && !m.disk.slowPeriod.active() && m.maxSchedulingDelay.Load() == 0 && !m.starvedPeriod.active():
			r.condition, r.address = healthy, m.addr
		}
		all = append(all, r)
	}
	return all
}

func isClosed(node *raftlease.Node) bool {
	select {
	case <-node.Done():
		return true
	default:
		return false
	}
}

// seesMajority reports whether group is a majority of the voters in r's Raft configuration, and r knows the current
// address of each node in group.
func (r runningNode) seesMajority(group []runningNode) bool {
	voters, inGroup := 0, 0
	for _, m := range r.status.Members {
		if !m.Voter {
			continue
		}
		voters++
		if slices.ContainsFunc(group, func(g runningNode) bool { return ownerIsServer(g.status.Owner, m.Server) && g.address == m.Address }) {
			inGroup++
		}
	}
	return inGroup == len(group) && inGroup > voters/2
}
