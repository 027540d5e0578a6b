package leasetest

import (
	"time"

	"github.com/raftlease/raftlease/lease"
)

var renewCases = []testCase{
	{"G3 renewing extends the promise", 0, renewingExtends},
	{"G3 renewing with a shorter ttl shortens no promise", 0, shorterRenewalKeepsExpiry},
	{"G6 renewing after a take-over is lost", 0, renewAfterTakeOver},
	{"G6 renewing after release is lost", 0, renewAfterRelease},
	{"G6 renewing after expiry is lost though nobody took the name", 0, renewAfterExpiry},
	{"G6 renewing by another owner is lost", 0, renewByOtherOwner},
	{"G6 renewing with an old token is lost", 0, renewWithOldToken},
	{"G6 renewing a name that never was held is lost", 0, renewNeverHeld},
	{"G6 a grant known by name, owner and token alone can be renewed and released", 0, renewAndReleaseGrantLiteral},
}

func renewingExtends(e *env) {
	g := e.acquire(e.store(0), e.leaseName("extended"), "a", e.longTTL)
	for i, ttl := range []time.Duration{2 * e.longTTL, 3 * e.longTTL, 3 * e.longTTL} {
		longer := e.renew(e.store(i), g.Grant, ttl)
		e.assertHeldUntil(e.store(i+1), longer, longer.sentAt.Add(longer.TTL), longer.TTL)
	}
}

func shorterRenewalKeepsExpiry(e *env) {
	first := e.acquire(e.store(0), e.leaseName("shorter"), "a", e.longTTL)
	again := e.renew(e.store(0), first.Grant, e.shortTTL)
	e.assertHeldUntil(e.store(1), again, first.sentAt.Add(e.longTTL), e.longTTL)
	if err := first.Check(); err != nil {
		e.Errorf("Check of the original grant after a renewal with a shorter TTL: %v", err)
	}
}

func renewAfterTakeOver(e *env) {
	a := e.acquire(e.store(0), e.leaseName("taken"), "a", e.shortTTL)
	b := e.takeOver(e.store(1), a, "b", e.longTTL)
	for range 2 {
		e.assertNotRenewable(e.store(0), a.Grant, &b)
	}
}

func renewAfterRelease(e *env) {
	g := e.acquire(e.store(0), e.leaseName("released"), "a", e.longTTL)
	e.release(e.store(0), g.Grant)
	for range 2 {
		e.assertNotRenewable(e.store(1), g.Grant, nil)
	}
	next := e.acquire(e.store(1), g.Name, "b", e.longTTL) // the refused renewals left the lease free
	e.assertHigherToken(next.Grant, g.Grant)
}

// renewAfterExpiry checks that an expired grant cannot be renewed. Without an Inspector, the renewal may arrive
// before the store has ended the lease, so the case tries again if it succeeds.
func renewAfterExpiry(e *env) {
	_, canInspect := e.store(0).(lease.Inspector)
	g := e.acquire(e.store(0), e.leaseName("expired"), "a", e.shortTTL)
	e.poll("ErrLost from renewing an expired grant", func() bool {
		e.waitForGrantExpiry(g)
		next, err := e.tryRenew(e.store(0), g.Grant, e.shortTTL)
		if err != nil {
			e.assertLost("renew "+g.Name, err, g.Grant)
			return true
		}
		if canInspect {
			e.Fatalf("an expired grant of %q was renewed (G6)", g.Name)
		}
		g = next
		return false
	})
	e.assertNotRenewable(e.store(0), g.Grant, nil)
	next := e.acquire(e.store(1), g.Name, "b", e.longTTL)
	e.assertHigherToken(next.Grant, g.Grant)
}

func renewByOtherOwner(e *env) {
	g := e.acquire(e.store(0), e.leaseName("stolen"), "a", e.longTTL)
	thief := lease.Grant{Name: g.Name, Owner: "b", Token: g.Token}
	e.assertNotRenewable(e.store(1), thief, &g)
	e.renew(e.store(0), g.Grant, e.longTTL)
}

func renewWithOldToken(e *env) {
	old := e.acquire(e.store(0), e.leaseName("old token"), "a", e.longTTL)
	e.release(e.store(0), old.Grant)
	live := e.acquire(e.store(1), old.Name, "a", e.longTTL) // a new grant for the same owner
	e.assertNotRenewable(e.store(0), old.Grant, &live)
	never := live.Grant
	never.Token += 1000
	e.assertNotRenewable(e.store(0), never, &live)
	e.renew(e.store(1), live.Grant, e.longTTL)
}

func renewNeverHeld(e *env) {
	never := lease.Grant{Name: e.leaseName("never held"), Owner: "a", Token: 1}
	e.assertNotRenewable(e.store(0), never, nil)
	e.acquire(e.store(1), never.Name, "b", e.longTTL)
}

func renewAndReleaseGrantLiteral(e *env) {
	g := e.acquire(e.store(0), e.leaseName("by hand"), "a", e.longTTL)
	byHand := lease.Grant{Name: g.Name, Owner: g.Owner, Token: g.Token}
	renewed := e.renew(e.store(1), byHand, e.longTTL)
	if err := renewed.Check(); err != nil {
		e.Errorf("Check of the renewed grant: %v", err)
	}
	e.release(e.store(1), byHand)
	e.acquire(e.store(0), g.Name, "b", e.longTTL)
}
