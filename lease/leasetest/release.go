package leasetest

import (
	"context"

	"github.com/raftlease/raftlease/lease"
)

var releaseCases = []testCase{
	{"a release frees the name at once", 0, releaseFreesAtOnce},
	{"G1 a release by another owner changes nothing", 0, releaseByOtherOwner},
	{"G1 a release with an old token changes nothing", 0, releaseWithOldToken},
	{"G6 a release of what is not held is no error", 0, releaseNotHeld},
}

var retryCases = []testCase{
	{"G6 acquiring twice makes one grant", 0, acquireTwice},
	{"G6 renewing twice does what once does", 0, renewTwice},
	{"G6 releasing twice frees no later grant", 0, releaseTwice},
	{"G6 the calls of one holder may be repeated in turn", 0, repeatAfterCancel},
}

func releaseFreesAtOnce(e *env) {
	for i := range 2 * len(e.stores) {
		g := e.acquire(e.store(i), e.leaseName("freed"), "a", e.longTTL)
		e.release(e.store(i), g.Grant)
		next := e.acquire(e.store(i+1), g.Name, "b", e.longTTL)
		e.release(e.store(i+1), next.Grant)
	}
}

func releaseByOtherOwner(e *env) {
	g := e.acquire(e.store(0), e.leaseName("kept"), "a", e.longTTL)
	e.release(e.store(1), lease.Grant{Name: g.Name, Owner: "b", Token: g.Token})
	e.assertHeld(e.store(1), g)
	e.renew(e.store(0), g.Grant, e.longTTL)
}

func releaseWithOldToken(e *env) {
	old := e.acquire(e.store(0), e.leaseName("kept"), "a", e.longTTL)
	e.release(e.store(0), old.Grant)
	live := e.acquire(e.store(0), old.Name, "a", e.longTTL) // a new grant for the same owner
	never := live.Grant
	never.Token += 1000
	for _, g := range []lease.Grant{old.Grant, never} {
		e.release(e.store(1), g)
		e.assertHeld(e.store(1), live)
	}
	e.renew(e.store(0), live.Grant, e.longTTL)
}

func releaseNotHeld(e *env) {
	e.release(e.store(0), lease.Grant{Name: e.leaseName("never held"), Owner: "a", Token: 1})
	expired := e.acquire(e.store(0), e.leaseName("expired"), "a", e.shortTTL)
	e.waitForGrantExpiry(expired)
	e.release(e.store(0), expired.Grant)
}

func acquireTwice(e *env) {
	name := e.leaseName("twice")
	first := e.acquire(e.store(0), name, "a", e.longTTL)
	second := e.acquire(e.store(1), name, "a", e.longTTL)
	if first.Token != second.Token {
		e.Errorf("a repeated acquire returned tokens %d and %d, want the same token", first.Token, second.Token)
	}
	e.release(e.store(0), first.Grant)
	e.acquire(e.store(0), name, "b", e.longTTL) // a single release has freed the lease
}

func renewTwice(e *env) {
	g := e.acquire(e.store(0), e.leaseName("twice"), "a", e.longTTL)
	for _, ttl := range []int{1, 1, 2, 2} {
		r := e.renew(e.store(ttl), g.Grant, e.longTTL)
		e.assertHeldUntil(e.store(0), r, r.sentAt.Add(e.longTTL), e.longTTL)
	}
}

func releaseTwice(e *env) {
	a := e.acquire(e.store(0), e.leaseName("twice"), "a", e.longTTL)
	e.release(e.store(0), a.Grant)
	e.release(e.store(1), a.Grant)
	b := e.acquire(e.store(1), a.Name, "b", e.longTTL)
	e.release(e.store(0), a.Grant)
	e.assertHeld(e.store(0), b)
	e.renew(e.store(1), b.Grant, e.longTTL)
}

// repeatAfterCancel simulates a holder that must repeat each call, because the first attempt is canceled.
func repeatAfterCancel(e *env) {
	name := e.leaseName("in turn")
	for i := range 3 {
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errCanceledByTest)
		_, _ = e.store(i).Acquire(ctx, name, "a", e.longTTL) // a canceled call may have any result
		g := e.acquire(e.store(i), name, "a", e.longTTL)
		_, _ = e.store(i).Renew(ctx, g.Grant, e.longTTL)
		e.renew(e.store(i), g.Grant, e.longTTL)
		_ = e.store(i).Release(ctx, g.Grant)
		e.release(e.store(i), g.Grant)
		next := e.acquire(e.store(i+1), name, "b", e.longTTL)
		e.assertHigherToken(next.Grant, g.Grant)
		e.release(e.store(i+1), next.Grant)
	}
}
