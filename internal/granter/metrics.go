package granter

import (
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/metric"
	"github.com/raftlease/raftlease/internal/state"
)

// Metrics count what the granters of a node decide, one after the other.
type Metrics struct {
	Granted, Refused            atomic.Uint64
	Released, Expired, Broken   atomic.Uint64     // grants, by how they ended
	Renewal, Confirmation, Late *metric.Histogram // seconds: of a renewal, of a confirm round, from a deadline to the end
	Left                        *metric.Histogram // part of the ttl that was left when a renewal came
}

// NewMetrics returns metrics that have counted nothing.
func NewMetrics() *Metrics {
	return &Metrics{
		Renewal: metric.Times(), Confirmation: metric.Times(), Late: metric.Times(),
		Left: metric.NewHistogram(.05, .1, .2, .3, .4, .5, .6, .7, .8, .9),
	}
}

// applied counts what one command did. late is how long ago the deadline of a grant was
// that expired.
func (m *Metrics) applied(c state.Command, r state.Result, late func(state.Lease) time.Duration) {
	if r.New {
		m.Granted.Add(1)
	}
	for _, l := range r.Ended {
		switch c.Kind {
		case state.KindExpire:
			m.Expired.Add(1)
			m.Late.Observe(late(l).Seconds())
		case state.KindBreak:
			m.Broken.Add(1)
		default:
			m.Released.Add(1)
		}
	}
}
