package granter

import (
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/base/metric"
	"github.com/raftlease/raftlease/internal/leases/state"
)

// Metrics count the decisions of a node's granters, across all its terms.
type Metrics struct {
	Granted, Refused          atomic.Uint64
	Released, Expired, Broken atomic.Uint64 // grants, by how they ended
	// Durations in seconds: of a renewal, of a quorum check, and from a deadline to its expiry.
	Renewal, QuorumCheck, ExpiryDelay *metric.Histogram
	TTLLeft                           *metric.Histogram // fraction of the TTL that was left when a renewal arrived
	Rejected                          RejectedNames
}

// NewMetrics returns empty metrics.
func NewMetrics() *Metrics {
	return &Metrics{
		Renewal: metric.NewDurationHistogram(), QuorumCheck: metric.NewDurationHistogram(), ExpiryDelay: metric.NewDurationHistogram(),
		TTLLeft: metric.NewHistogram(.05, .1, .2, .3, .4, .5, .6, .7, .8, .9),
	}
}

// countResult counts the effects of one command. late returns how long ago an expired grant reached its deadline.
func (m *Metrics) countResult(c state.Command, r state.Result, late func(state.Lease) time.Duration) {
	if r.New {
		m.Granted.Add(1)
	}
	for _, l := range r.Ended {
		switch c.Kind {
		case state.KindExpire:
			m.Expired.Add(1)
			m.ExpiryDelay.Observe(late(l).Seconds())
		case state.KindBreak:
			m.Broken.Add(1)
		default:
			m.Released.Add(1)
		}
	}
}
