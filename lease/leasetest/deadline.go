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
	minDeadlineCheckCalls    = 20              // the minimum number of calls
	minDeadlineCheckDuration = 3 * time.Second // the minimum total duration of the calls
	// minMeasurableCallTime is the shortest call from which the test can tell when the store started the deadline. It
	// is much longer than the usual delay between the test's clock reading and the store's.
	minMeasurableCallTime = time.Millisecond
)

func deadlineFromSendTime(e *env) {
	e.assertDeadlineFromSendTime(func(i int) timedGrant {
		return e.acquire(e.store(i), e.leaseName(fmt.Sprint("anchored ", i)), "a", e.longTTL)
	})
}

func renewalDeadlineFromSendTime(e *env) {
	g := e.acquire(e.store(0), e.leaseName("anchored"), "a", e.longTTL)
	e.assertDeadlineFromSendTime(func(i int) timedGrant { return e.renew(e.store(i), g.Grant, e.longTTL) })
}

// assertDeadlineFromSendTime checks that the store does not measure deadlines from the response. For each call, it
// computes from the grant's remaining time when the deadline started. The case passes as soon as that moment is in the
// first half of a call.
//
// A correct store may start the deadline later, because it can read before it sends the write that grants the lease.
// So the case fails only if that moment is in the last tenth of most calls. A single call would not decide this,
// because a short pause after the response looks like a write. Contention for a database can delay the reads for a
// while, so the calls are repeated for at least minDeadlineCheckDuration.
func (e *env) assertDeadlineFromSendTime(call func(i int) timedGrant) {
	e.Helper()
	calls, late := 0, 0
	for began := time.Now(); calls < minDeadlineCheckCalls || time.Since(began) < minDeadlineCheckDuration; calls++ {
		h := call(calls)
		took := h.receivedAt.Sub(h.sentAt)
		now := time.Now()
		anchor := now.Add(h.Remaining() - lease.Shorter(h.TTL)) // the true start of the deadline is no earlier
		if took < minMeasurableCallTime || anchor.Before(h.sentAt.Add(took/2)) {
			return
		}
		if h.receivedAt.Sub(anchor) < took/10 {
			late++
		}
	}
	if late > calls/2 {
		e.Errorf("in %d of %d calls, the deadline was measured from the last tenth of the call; call lease.NewAnchor before sending the request (G4)", late, calls)
	}
}

func expiresLocally(e *env) {
	g := e.acquire(e.store(0), e.leaseName("runs out"), "a", e.shortTTL)
	e.sleepSince(g.sentAt, e.shortTTL)
	if err := g.Check(); err == nil {
		// The store read its send time slightly after g.sentAt, so wait for a full TTL after the response.
		e.sleepSince(g.receivedAt, e.shortTTL)
		if err = g.Check(); err == nil {
			e.Errorf("Check succeeds %v after the response, although the TTL is %v (G4)", time.Since(g.receivedAt), e.shortTTL)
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
