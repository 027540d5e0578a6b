package leasetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var multiCases = []testCase{
	{"G1 several names are acquired together or not at all", needMultiStore, acquireAllIsAtomic},
	{"G6 acquiring several names is idempotent", needMultiStore, acquireAllIsIdempotent},
	{"G1 owners of intersecting sets of names never overlap", needMultiStore, intersectingSetsNeverOverlap},
	{"G8 an acquire of several names with bad input names the fields", needMultiStore, invalidAcquireAll},
	{"G1 AcquireAny of three names admits at most three owners", needInspector, acquireAnyAdmitsAtMostThree},
}

// tryAcquireAll calls AcquireAll and checks every grant.
func (e *env) tryAcquireAll(s lease.Store, names []string, owner string, ttl time.Duration) ([]timedGrant, error) {
	e.Helper()
	what := fmt.Sprintf("acquire %q for %s", names, owner)
	var got []lease.Grant
	var sent, received time.Time
	err := e.callWithRetry(what, func(ctx context.Context) (err error) {
		sent = time.Now()
		got, err = s.(lease.MultiStore).AcquireAll(ctx, names, owner, ttl)
		received = time.Now()
		return err
	})
	if err != nil {
		if got != nil {
			e.Errorf("%s: got grants %+v with error %v, want none", what, got, err)
		}
		return nil, err
	}
	if len(got) != len(names) {
		e.Fatalf("%s: got %d grants, want one per name", what, len(got))
	}
	all := make([]timedGrant, len(names))
	for i, g := range got {
		// The function returns no error, so only the checks of the grant can fail.
		all[i], _ = e.callAndCheckGrant(what, names[i], owner, ttl, func(context.Context) (lease.Grant, error) { return g, nil })
		all[i].sentAt, all[i].receivedAt = sent, received
		e.checkDeadline(what, all[i])
	}
	return all, nil
}

// acquireAll acquires leases that are free or already held by owner, and fails the case otherwise.
func (e *env) acquireAll(s lease.Store, names []string, owner string, ttl time.Duration) []timedGrant {
	e.Helper()
	all, err := e.tryAcquireAll(s, names, owner, ttl)
	if err != nil {
		e.Fatalf("acquire %q for %q: %v", names, owner, err)
	}
	return all
}

func acquireAllIsAtomic(e *env) {
	names := []string{e.leaseName("c"), e.leaseName("a"), e.leaseName("d"), e.leaseName("b")}
	first := e.acquire(e.store(0), names[1], "other", e.longTTL)
	last := e.acquire(e.store(0), names[3], "another", e.longTTL)
	for _, s := range e.stores {
		_, err := e.tryAcquireAll(s, names, "me", e.longTTL)
		var h *lease.HeldError
		if !errors.As(err, &h) || h.Name != first.Name || h.Owner != "other" || h.Token != first.Token {
			e.Fatalf("acquire %q: error %v, want a *lease.HeldError for %q, held by %q with token %d", names, err, first.Name, first.Owner, first.Token)
		}
		for _, name := range []string{names[0], names[2]} {
			e.release(s, e.acquire(s, name, "third owner", e.longTTL).Grant)
		}
	}
	e.release(e.store(0), first.Grant)
	e.release(e.store(1), last.Grant)
	all := e.acquireAll(e.store(1), names, "me", e.longTTL)
	e.assertHigherToken(all[1].Grant, first.Grant)
	e.assertHigherToken(all[3].Grant, last.Grant)
	for i, g := range all {
		e.assertHeldUntil(e.store(i), g, g.sentAt.Add(e.longTTL), e.longTTL)
	}
	e.release(e.store(0), all[0].Grant) // the leases are independent from here on
	e.acquire(e.store(1), names[0], "other", e.longTTL)
	e.renew(e.store(1), all[1].Grant, e.longTTL)
}

func acquireAllIsIdempotent(e *env) {
	names := []string{e.leaseName("a"), e.leaseName("b"), e.leaseName("c")}
	own := e.acquire(e.store(0), names[1], "me", e.longTTL)
	first := e.acquireAll(e.store(1), names, "me", e.longTTL)
	if first[1].Token != own.Token {
		e.Errorf("%q: token %d, want the live token %d", names[1], first[1].Token, own.Token)
	}
	slices.Reverse(names)
	again := e.acquireAll(e.store(0), names, "me", 2*e.longTTL)
	for i, g := range again {
		if before := first[len(first)-1-i]; g.Token != before.Token {
			e.Errorf("%q acquired again: token %d, want the live token %d", g.Name, g.Token, before.Token)
		}
		e.assertHeldUntil(e.store(i), g, g.sentAt.Add(2*e.longTTL), 2*e.longTTL)
	}
}

func intersectingSetsNeverOverlap(e *env) {
	const contenders, rounds = 6, 4
	names := []string{e.leaseName("a"), e.leaseName("b"), e.leaseName("c")}
	var sections [3]criticalSection
	e.takeTurns("acquire contended leases", contenders, rounds, func(i int, owner string) bool {
		one, two := i%3, (i+1+i/3)%3 // each pair in both orders
		all, err := e.tryAcquireAll(e.store(i), []string{names[one], names[two]}, owner, e.longTTL)
		if err != nil {
			if !errors.Is(err, lease.ErrHeld) {
				e.Errorf("%s: %v", owner, err)
			}
			return !errors.Is(err, lease.ErrHeld)
		}
		sections[one].enter(e, all[0])
		sections[two].enter(e, all[1])
		e.release(e.store(i), all[0].Grant)
		e.release(e.store(i), all[1].Grant)
		return true
	})
}

func invalidAcquireAll(e *env) {
	good := e.leaseName("good")
	try := func(names []string, owner string, ttl time.Duration, fields ...string) {
		e.Helper()
		e.assertInvalid(fmt.Sprintf("%d names, owner %s, ttl %v", len(names), quoteShort(owner), ttl), func(ctx context.Context) error {
			_, err := e.store(0).(lease.MultiStore).AcquireAll(ctx, names, owner, ttl)
			return err
		}, fields...)
	}
	for _, bad := range badNames() {
		try([]string{good, bad}, "a", e.longTTL, "names")
	}
	many := make([]string, lease.MaxNames+1)
	for i := range many {
		many[i] = e.leaseName(fmt.Sprint(i))
	}
	try(many, "a", e.longTTL, "names")
	try(nil, "a", e.longTTL, "names")
	try([]string{good, e.leaseName("x"), good}, "a", e.longTTL, "names")
	try([]string{""}, "", 0, "names", "owner", "ttl")
	e.acquire(e.store(0), good, "b", e.longTTL) // nothing was granted
	for _, g := range e.acquireAll(e.store(0), many[1:], "a", e.longTTL) {
		e.release(e.store(0), g.Grant)
	}
}

func acquireAnyAdmitsAtMostThree(e *env) {
	const contenders, rounds = 8, 4
	names := []string{e.leaseName("slot/1"), e.leaseName("slot/2"), e.leaseName("slot/3")}
	var sections [3]criticalSection
	var working atomic.Int32
	e.takeTurns("acquire any of three leases", contenders, rounds, func(i int, owner string) bool {
		var g lease.Grant
		err := e.callWithRetry("acquire any for "+owner, func(ctx context.Context) (err error) {
			g, err = lease.AcquireAny(ctx, e.store(i), names, owner, e.longTTL)
			return err
		})
		if err != nil {
			if !errors.Is(err, lease.ErrHeld) {
				e.Errorf("%s: %v", owner, err)
			}
			return !errors.Is(err, lease.ErrHeld)
		}
		if n := working.Add(1); int(n) > len(names) {
			e.Errorf("%d owners hold one of three leases at once (G1)", n)
		}
		sections[slices.Index(names, g.Name)].enter(e, timedGrant{Grant: g})
		working.Add(-1)
		e.release(e.store(i), g)
		return true
	})
}
