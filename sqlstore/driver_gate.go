package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// An abandoned call keeps its connection until the driver returns, which can take a quarter of an hour. Retries would fill the
// pool with such calls, and leave nothing for the time when the database is back. So each watched session needs a ticket.
//
// An outage lasts from an abandoned call until a later session ends in time. A session that begins during an outage is a probe.
// Only probes are rationed: after a silent failover the first one reaches the new primary and ends the outage, however many calls
// hang on old connections.
const (
	// An outage allows one probe, in flight or abandoned, for each other call that it has abandoned, and minSpareProbes more. It
	// allows another after firstProbeDelay, and each time that it has lasted three times as long, up to maxSpareProbes.
	minSpareProbes, maxSpareProbes = 5, 7
	firstProbeDelay                = 2 * time.Minute

	// maxAbandoned is the number of abandoned calls, of all outages, at which no further session begins.
	maxAbandoned = 2 * maxConnections
)

// driverGate issues the tickets of a Store, in the order of the requests.
type driverGate struct {
	store *Store

	mu        sync.Mutex
	issued    int // tickets, including those of abandoned calls
	abandoned int
	outage    *outage // nil unless there is one
	queue     []*ticket
}

type outage struct {
	began  time.Time
	probes int // those that have not ended
	others int // the abandoned calls that were no probes
}

// probeLimit returns how many probes o allows by now.
func (o *outage) probeLimit() int {
	spare := minSpareProbes
	for delay := firstProbeDelay; spare < maxSpareProbes && time.Since(o.began) >= delay; delay *= 3 {
		spare++
	}
	return o.others + spare
}

// ticket is the right to use one connection.
type ticket struct {
	ready     chan struct{} // closed when the ticket is issued
	probes    *outage       // nil unless the session is a probe
	abandoned bool
}

// enter waits for a ticket, which the caller must pass to leave.
func (g *driverGate) enter(ctx context.Context) (*ticket, error) {
	t := &ticket{ready: make(chan struct{})}
	g.update(func() { g.queue = append(g.queue, t) })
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

// leave returns t after its connection has returned to the pool. inTime reports that the session has ended before its context.
func (g *driverGate) leave(t *ticket, inTime bool) {
	g.update(func() {
		g.issued--
		if t.abandoned {
			g.abandoned--
		}
		if t.probes != nil {
			t.probes.probes--
		}
		if g.abandoned == 0 || inTime && t.probes == g.outage {
			g.outage = nil
		}
	})
}

// update calls change with g.mu held, and then issues the tickets that have become available.
func (g *driverGate) update(change func()) {
	size := g.store.db.Stats().MaxOpenConnections
	if g.store.ownPool == nil && size > 2 { // with fewer, a probe needs the last connection
		size-- // any call may come to hang, so one connection is always left for the service
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	change()
	for len(g.queue) > 0 && (size == 0 || g.issued < size) && g.abandoned < maxAbandoned {
		t := g.queue[0]
		if g.outage != nil {
			if g.outage.probes >= g.outage.probeLimit() {
				return
			}
			t.probes = g.outage
			g.outage.probes++
		}
		g.issued++
		g.queue = g.queue[1:]
		close(t.ready)
	}
}
