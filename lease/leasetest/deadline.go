package leasetest

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var deadlineCases = []testCase{
	{"G4 a deadline is measured from before the request is sent", 0, deadlineFromSendTime},
	{"G4 a renewal's deadline is measured from before the request is sent", 0, renewalDeadlineFromSendTime},
	{"G4 a grant expires on the local clock", 0, expiresLocally},
}

const (
	minSendTimeTries    = 20              // the minimum number of calls
	minSendTimeDuration = 3 * time.Second // the minimum total duration of the calls
	// slowCall is the duration below which a call is too short to judge. It is long compared with the delay between
	// the test's clock reading and the store's, unless the test is descheduled.
	slowCall = time.Millisecond
)

func deadlineFromSendTime(e *env) {
	e.assertDeadlineFromSendTime(func(i int) timedGrant {
		return e.acquire(e.store(i), e.name(fmt.Sprint("anchored ", i)), "a", e.longTTL)
	})
}

func renewalDeadlineFromSendTime(e *env) {
	g := e.acquire(e.store(0), e.name("anchored"), "a", e.longTTL)
	e.assertDeadlineFromSendTime(func(i int) timedGrant { return e.renew(e.store(i), g.Grant, e.longTTL) })
}

// assertDeadlineFromSendTime derives from a grant's remaining time the moment within the call from which its
// deadline was measured. A correct store measures from the start of the call, so it cannot be chance if that moment
// is in the second half of every call. Contention for a database can cause such a delay for a while, so the
// attempts continue for longer than that.
func (e *env) assertDeadlineFromSendTime(call func(i int) timedGrant) {
	e.Helper()
	latest := time.Duration(0)
	for i, began := 0, time.Now(); i < minSendTimeTries || time.Since(began) < minSendTimeDuration; i++ {
		h := call(i)
		took := h.received.Sub(h.sent)
		now := time.Now()
		anchor := now.Add(h.Remaining() - lease.Shorter(h.TTL)) // a lower bound
		if took < slowCall || anchor.Before(h.sent.Add(took/2)) {
			return
		}
		latest = max(latest, anchor.Sub(h.sent))
	}
	e.Errorf("in each of at least %d calls, the deadline was measured from up to %v after the call began; call lease.NewAnchor before sending the request (G4)", minSendTimeTries, latest)
}

func expiresLocally(e *env) {
	g := e.acquire(e.store(0), e.name("runs out"), "a", e.shortTTL)
	e.sleepSince(g.sent, e.shortTTL)
	if err := g.Check(); err == nil {
		// The store's send time is slightly later than g.sent.
		e.sleepSince(g.received, e.shortTTL)
		if err = g.Check(); err == nil {
			e.Errorf("Check succeeds %v after the response, although the TTL is %v (G4)", time.Since(g.received), e.shortTTL)
		}
	}
	e.release(e.store(0), g.Grant)
	if _, err := e.store(0).Renew(context.Background(), g.Grant, e.shortTTL); err == nil {
		e.Errorf("a released grant was renewed")
	}
	if g.Check() == nil {
		e.Errorf("Check succeeds again on an expired grant")
	}
}
