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

// assertDeadlineFromSendTime checks that the store measures deadlines from the start of a call. For each call, it
// computes from the grant's remaining time when the deadline started. The case fails if that moment is in the second
// half of every call. Contention for a database can delay the calls of a correct store for a while, so the calls are
// repeated for at least minDeadlineCheckDuration.
func (e *env) assertDeadlineFromSendTime(call func(i int) timedGrant) {
	e.Helper()
	latest := time.Duration(0)
	for i, began := 0, time.Now(); i < minDeadlineCheckCalls || time.Since(began) < minDeadlineCheckDuration; i++ {
		h := call(i)
		took := h.receivedAt.Sub(h.sentAt)
		now := time.Now()
		anchor := now.Add(h.Remaining() - lease.Shorter(h.TTL)) // the true start of the deadline is no earlier
		if took < minMeasurableCallTime || anchor.Before(h.sentAt.Add(took/2)) {
			return
		}
		latest = max(latest, anchor.Sub(h.sentAt))
	}
	e.Errorf("in each of at least %d calls, the deadline was measured from up to %v after the call began; call lease.NewAnchor before sending the request (G4)", minDeadlineCheckCalls, latest)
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
