package membership

import (
	"context"
	"errors"
	"time"

	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
)

const (
	// starvationDelay is the scheduling delay from which a node warns, and a leader looks for a successor.
	starvationDelay = 150 * time.Millisecond
	// loadFactor is by which factor a successor's delay has to be lower.
	loadFactor = 4
)

var errStarved = errors.New("starved")

// extendTimeout adds to timeout the allowance for the scheduling delay of this process or its peers.
func (m *Membership) extendTimeout(timeout time.Duration) time.Duration {
	return timeout + m.cfg.Lag.Extra()
}

// shedLeadership transfers leadership from a leader that is starved of CPU to a voter that is clearly less loaded,
// because every renewal in the cluster waits for the leader's scheduler. It first waits for several rounds, because a
// load that starts on all nodes is not reported by all at once.
func (m *Membership) shedLeadership(ctx context.Context, r *replica.Replica, responses map[string]Greeting) {
	own, best := m.cfg.Lag.Delay(), Server{}
	for _, g := range responses {
		s := g.From
		_, voter := r.Members().Has(s.Disk)
		reports := s.Reads >= raftstore.LevelRecord // older builds report no delay
		if voter && reports && !s.Leaving && s.Delay*loadFactor < own && (best.Disk == "" || s.Delay < best.Delay) {
			best = s
		}
	}
	if own < starvationDelay || best.Disk == "" || !r.Serves() {
		m.overloaded.observe(nil)
		return
	}
	if m.overloaded.observe(errStarved); m.overloaded.duration() >= 2*probeInterval {
		m.overloaded.observe(nil)
		m.log.Info("transferring leadership to a less loaded voter", "to", best.Node, "scheduling_delay", own.Round(time.Millisecond))
		m.logRetryable("transfer leadership", r.Yield(ctx, r.Stats().Term, best.Disk))
	}
}

// warnOfStarvation logs, at most once per reminderInterval, that the service leaves this node too little CPU.
func (s *problemLog) warnOfStarvation(delay time.Duration) {
	if delay >= starvationDelay && (s.starvationLoggedAt.IsZero() || time.Since(s.starvationLoggedAt) >= reminderInterval) {
		s.starvationLoggedAt = time.Now()
		s.log.Warn("CPU starvation: the scheduling delay is high, so timeouts are extended and leases may be lost; "+
			"run fewer compute-bound goroutines, raise the CPU limit or use a longer TTL", "scheduling_delay", delay.Round(time.Millisecond))
	}
}
