package sqlpool

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Only probes are rationed: after a silent failover the first one reaches the new primary and ends the outage, however many calls
// hang on old connections.
const (
	// Probes that hang are spaced out, because the time until one succeeds should grow with the outage, and their number
	// should not. While the outage grows to three times its length, there is one for each other call that it has abandoned, up
	// to maxProbeRate. One caller thus leaves 8 connections hanging in 6 minutes, and several find the database soon.
	probeUnit    = 500 * time.Millisecond
	maxProbeRate = 4

	// sparingProbePause is the least time between two probes that could take connections from urgent calls; see
	// driverGate.untilNextProbe. It is the time between two urgent calls of a typical caller.
	sparingProbePause = 5 * time.Second

	// maxAbandoned is the number of abandoned calls, of all outages, at which no further session begins. Only a pool without a
	// limit can reach it.
	maxAbandoned = 1000

	// minHangTime is the age, without a wait for a full pool, at which an abandoned session starts an outage. A healthy driver
	// needs a few round trips to cancel a statement.
	minHangTime = 500 * time.Millisecond
)

// driverGate issues a ticket to each watched session. In an outage, urgent requests go first. Otherwise the order is random, as in the
// pool of sql.DB. In the order of arrival, an overload would give each connection to a call whose deadline is about to pass. That call
// would fail, and lib/pq may send the cancellation before the statement, which then waits behind a lock for as long as that lasts.
type driverGate struct {
	pool *Pool

	mu          sync.Mutex
	issued      int // tickets, including those of abandoned calls
	abandoned   int
	outage      *outage // nil unless there is one
	queue       []*ticket
	shared      bool // the service has been seen to use the pool too
	probeTimer  *time.Timer
	urgentUntil time.Time // urgent calls are expected until then
}

type outage struct {
	began     time.Time
	lastProbe time.Time // when the latest probe began, urgent or not
	probes    int       // those that have not ended, except for urgent ones
	others    int       // the abandoned calls that were no probes
}

// untilNextProbe returns the time until o allows a further probe.
func (o *outage) untilNextProbe() time.Duration {
	growth := math.Pow(3, float64(o.probes)/float64(min(max(o.others, 1), maxProbeRate)))
	return time.Until(o.began.Add(time.Duration(min(growth-1, 1e9) * float64(probeUnit))))
}

// untilNextProbe returns the time until the outage allows a probe that is not urgent.
//
// Callers that retry would take the connections that urgent calls need once the database is back. So while those are expected, they
// make one probe at once, which ends a silent failover, and further ones only if no urgent call has been a probe for a while.
// A pool that replaces hanging connections or has no limit has room for both.
func (g *driverGate) untilNextProbe(poolSize int) time.Duration {
	delay := g.outage.untilNextProbe()
	if poolSize > 0 && g.pool.ownPool == nil && g.outage.probes > 0 && time.Now().Before(g.urgentUntil) {
		return max(delay, time.Until(g.outage.lastProbe.Add(sparingProbePause)))
	}
	return delay
}

// ticket is the right to use one connection.
type ticket struct {
	ready     chan struct{} // closed when the ticket is issued
	probes    *outage       // nil unless the session is a probe
	urgent    bool          // see WithUrgency
	abandoned bool
}

// urgentKey is the context key for the time until which a call is urgent.
type urgentKey struct{}

// WithUrgency marks ctx as that of a call that must succeed within the time remaining, if that is positive. The call is exempt
// from the spacing of probes, and may take the pool's last connection. Until that time, the Pool expects further urgent calls.
func (p *Pool) WithUrgency(ctx context.Context, remaining time.Duration) context.Context {
	if p.punctual.Load() || remaining <= 0 {
		return ctx
	}
	return context.WithValue(ctx, urgentKey{}, time.Now().Add(remaining))
}

// enter waits for a ticket, which the caller must pass to leave.
func (g *driverGate) enter(ctx context.Context) (*ticket, error) {
	urgentUntil, urgent := ctx.Value(urgentKey{}).(time.Time)
	t := &ticket{ready: make(chan struct{}), urgent: urgent}
	g.update(func() {
		g.queue = append(g.queue, t)
		if urgentUntil.After(g.urgentUntil) {
			g.urgentUntil = urgentUntil
		}
	})
	select {
	case <-t.ready:
		return t, nil
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.queue, t)
	if i < 0 {
		return t, nil
	}
	g.queue = slices.Delete(g.queue, i, i+1)
	if g.abandoned == 0 {
		return nil, ctx.Err()
	}
	return nil, fmt.Errorf("wait for the database driver, in which %d earlier calls hang: %w", g.abandoned, ctx.Err())
}

// abandon records that the session of t hangs in the driver.
func (g *driverGate) abandon(t *ticket) {
	g.update(func() {
		t.abandoned = true
		g.abandoned++
		if g.outage == nil {
			g.outage = &outage{began: time.Now()}
		}
		if t.probes != g.outage {
			g.outage.others++
		}
	})
}

func (g *driverGate) probesCurrentOutage(t *ticket) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return t.probes != nil && t.probes == g.outage
}

// leave returns t after its connection has returned to the pool. inTime reports that the session has ended before its context.
func (g *driverGate) leave(t *ticket, inTime bool) {
	g.update(func() {
		g.issued--
		if t.abandoned {
			g.abandoned--
		}
		if t.probes != nil && !t.urgent {
			t.probes.probes--
		}
		if g.abandoned == 0 || (inTime && t.probes == g.outage) {
			g.outage = nil
		}
	})
}

// update calls change with g.mu held, and then issues the tickets that have become available.
func (g *driverGate) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	pool := g.pool.db.Stats()
	g.shared = g.shared || pool.InUse > g.issued
	change()
	if g.probeTimer != nil {
		g.probeTimer.Stop()
	}
	size := pool.MaxOpenConnections
	if g.outage == nil && g.pool.ownPool == nil {
		size = 0 // calls wait in the pool itself; behind a second queue, they would lose their share of it to the service
	}
	for len(g.queue) > 0 && g.abandoned < maxAbandoned {
		next, probeDelay := g.chooseNext(size)
		if next < 0 {
			if probeDelay > 0 {
				g.probeTimer = time.AfterFunc(probeDelay, func() { g.update(func() {}) })
			}
			return
		}
		g.issue(next)
	}
}

// chooseNext returns the index in the queue of the ticket to issue, or -1 if all must wait. probeDelay is then positive if
// the choice must be repeated after that time, when the next probe is due. A poolSize of 0 means no limit. g.mu is held.
func (g *driverGate) chooseNext(poolSize int) (next int, probeDelay time.Duration) {
	// In an outage, an urgent call joins the calls that still wait in the pool. It must not in a pool that grows, which wakes none.
	full := poolSize > 0 && g.issued >= poolSize
	if full && (g.outage == nil || g.pool.ownPool != nil) {
		return -1, 0
	}
	if g.outage != nil {
		probeDelay = g.untilNextProbe(poolSize)
	}
	onlyUrgent := full || probeDelay > 0 || (g.issued == poolSize-1 && g.leavesLastConnection(poolSize))
	if onlyUrgent || g.outage != nil {
		next = slices.IndexFunc(g.queue, func(t *ticket) bool { return t.urgent })
		if next >= 0 || onlyUrgent {
			return next, probeDelay
		}
	}
	return rand.N(len(g.queue)), 0
}

// issue issues the ticket at index i of the queue. In an outage, its session is a probe. g.mu is held.
func (g *driverGate) issue(i int) {
	t := g.queue[i]
	if g.outage != nil {
		t.probes, g.outage.lastProbe = g.outage, time.Now()
		if !t.urgent {
			g.outage.probes++
		}
	}
	g.issued++
	close(t.ready)
	g.queue = slices.Delete(g.queue, i, i+1)
}

// othersNeedThePool reports whether a full pool would block urgent calls or the service's own queries.
func (g *driverGate) othersNeedThePool() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.shared || time.Now().Before(g.urgentUntil)
}

// leavesLastConnection reports whether a probe that is not urgent must leave the last connection of the pool to the service,
// because it may come to hang. With fewer than three connections, a probe needs it.
func (g *driverGate) leavesLastConnection(poolSize int) bool {
	return g.pool.ownPool == nil && g.shared && poolSize >= 3
}
