package leasetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var waitCases = []testCase{
	{"a waiter is granted a free name at once", needWaiter, waiterGetsFreeLease},
	{"G6 a waiter that holds the name gets its own grant", needWaiter, waiterGetsItsOwnGrant},
	{"a waiter is granted the name when it is released", needWaiter, waiterGetsReleasedLease},
	{"G3 a waiter is granted the name after expiry and not before", needWaiter, waiterGetsExpiredLease},
	{"waiters are served first come first served", needWaiter, waitersAreServedInOrder},
	{"G1 every waiter is served and none overlap", needWaiter, waitersNeverOverlap},
	{"a waiter whose context ended is never left with a grant", needWaiter, canceledWaiterGetsNoGrant},
	{"G4 time spent waiting is not lease time", needWaiter, queueTimeDoesNotUseUpTTL},
}

// pendingWait is an AcquireWait in flight.
type pendingWait struct {
	queued chan struct{} // closed when the store first calls the context's Done, if it ever does
	done   chan struct{} // closed when the call has returned
	grant  timedGrant
	err    error
}

// signalingContext closes its channel queued when Done is first called. Such a call suggests that the store has started
// to wait for the lease.
type signalingContext struct {
	context.Context
	once   *sync.Once
	queued chan struct{}
}

func (c signalingContext) Done() <-chan struct{} {
	c.once.Do(func() { close(c.queued) })
	return c.Context.Done()
}

// startWait starts an AcquireWait. The case does not end before it has returned.
func (e *env) startWait(ctx context.Context, s lease.Store, name, owner string, ttl time.Duration) *pendingWait {
	e.Helper()
	ctx, cancel := context.WithTimeout(ctx, e.suite.Patience)
	w := &pendingWait{queued: make(chan struct{}), done: make(chan struct{})}
	signaling := signalingContext{Context: ctx, once: new(sync.Once), queued: w.queued}
	go func() {
		defer close(w.done)
		defer cancel()
		for again := true; again; again = isTransient(w.err) && ctx.Err() == nil {
			w.grant.sentAt = time.Now()
			w.grant.Grant, w.err = s.(lease.Waiter).AcquireWait(signaling, name, owner, ttl)
			w.grant.receivedAt = time.Now()
		}
	}()
	e.Cleanup(func() {
		cancel()
		<-w.done
	})
	return w
}

// awaitGrant waits until w has acquired the lease, and checks its grant.
func (w *pendingWait) awaitGrant(e *env, name, owner string, ttl time.Duration) timedGrant {
	e.Helper()
	<-w.done
	h := w.grant
	if w.err != nil {
		e.Fatalf("wait for %q: %v", name, w.err)
	}
	if h.Name != name || h.Owner != owner || h.TTL != ttl || h.Token == 0 || h.Token > lease.MaxToken {
		e.Errorf("wait for %q: grant %+v, want owner %q and ttl %v", name, h.Grant, owner, ttl)
	}
	e.checkDeadline("wait for "+name, h)
	return h
}

// awaitQueued waits until w has very probably joined the wait queue: the store has started to wait on w's context, and
// three later calls have completed. A black-box test cannot be certain of this, so a case must still pass if w joins
// the queue later.
func (w *pendingWait) awaitQueued(e *env, s lease.Store, name string) {
	e.Helper()
	select {
	case <-w.queued:
	case <-w.done:
	case <-time.After(e.shortTTL / 2): // some stores wait without calling Done
	}
	for range 3 {
		e.sleepSince(time.Now(), e.shortTTL/50)
		_, err := e.tryAcquire(s, name, "passer-by", e.shortTTL)
		if !errors.Is(err, lease.ErrHeld) {
			e.Fatalf("acquire %q, which is held: %v (G1)", name, err)
		}
	}
}

func waiterGetsFreeLease(e *env) {
	name := e.leaseName("free")
	g := e.startWait(context.Background(), e.store(0), name, "a", e.longTTL).awaitGrant(e, name, "a", e.longTTL)
	if err := g.Check(); err != nil {
		e.Errorf("Check of a new grant: %v", err)
	}
	e.assertHeldUntil(e.store(1), g, g.sentAt.Add(e.longTTL), e.longTTL)
}

func waiterGetsItsOwnGrant(e *env) {
	g := e.acquire(e.store(0), e.leaseName("own"), "a", e.longTTL)
	again := e.startWait(context.Background(), e.store(1), g.Name, "a", 2*e.longTTL).awaitGrant(e, g.Name, "a", 2*e.longTTL)
	if again.Token != g.Token {
		e.Errorf("token %d, want the live token %d", again.Token, g.Token)
	}
	e.assertHeldUntil(e.store(0), again, again.sentAt.Add(2*e.longTTL), 2*e.longTTL)
}

func waiterGetsReleasedLease(e *env) {
	g := e.acquire(e.store(0), e.leaseName("released"), "a", e.longTTL)
	w := e.startWait(context.Background(), e.store(1), g.Name, "b", e.longTTL)
	w.awaitQueued(e, e.store(1), g.Name)
	select {
	case <-w.done:
		e.Fatalf("AcquireWait returned while another owner held the lease: grant %+v, error %v (G1)", w.grant.Grant, w.err)
	default:
	}
	e.release(e.store(0), g.Grant)
	next := w.awaitGrant(e, g.Name, "b", e.longTTL)
	e.assertHigherToken(next.Grant, g.Grant)
	e.assertHeld(e.store(0), next)
}

func waiterGetsExpiredLease(e *env) {
	g := e.acquire(e.store(0), e.leaseName("expires"), "a", e.shortTTL)
	w := e.startWait(context.Background(), e.store(1), g.Name, "b", e.longTTL)
	next := w.awaitGrant(e, g.Name, "b", e.longTTL)
	if lasted := next.receivedAt.Sub(g.sentAt); lasted < e.shortTTL {
		e.Errorf("granted to a waiter only %v after the holder had requested it with a TTL of %v (G3)", lasted, e.shortTTL)
	}
	if g.Check() == nil {
		e.Errorf("granted to a waiter while the previous holder's grant still passes Check (G4)")
	}
	e.assertHigherToken(next.Grant, g.Grant)
	e.assertHeld(e.store(0), next)
}

// waitersAreServedInOrder starts waiters one after another. A black-box test cannot be sure that they reached the store
// in that order, so the case passes if they are served in order in any of three rounds.
func waitersAreServedInOrder(e *env) {
	if e.store(0).Guarantee() != lease.Exclusive {
		e.Skip("only an Exclusive store guarantees the order of waiters")
	}
	const waiters = 5
	for round := range 3 {
		g := e.acquire(e.store(0), e.leaseName(fmt.Sprint("queue ", round)), "a", e.longTTL)
		var mu sync.Mutex
		var order []int
		var all sync.WaitGroup
		for i := range waiters {
			owner := fmt.Sprint("owner ", i)
			w := e.startWait(context.Background(), e.store(0), g.Name, owner, e.longTTL)
			w.awaitQueued(e, e.store(0), g.Name)
			all.Go(func() {
				next := w.awaitGrant(e, g.Name, owner, e.longTTL)
				mu.Lock()
				order = append(order, i)
				mu.Unlock()
				e.release(e.store(0), next.Grant)
			})
		}
		e.release(e.store(0), g.Grant)
		all.Wait()
		if slices.IsSorted(order) && len(order) == waiters {
			return
		}
		e.Logf("round %d: waiters were served in the order %v", round, order)
	}
	e.Errorf("waiters were not served in order of arrival")
}

func waitersNeverOverlap(e *env) {
	const waiters = 16
	g := e.acquire(e.store(0), e.leaseName("turns"), "a", e.longTTL)
	var section criticalSection
	var all sync.WaitGroup
	for i := range waiters {
		owner := fmt.Sprint("owner ", i)
		w := e.startWait(context.Background(), e.store(i), g.Name, owner, e.longTTL)
		all.Go(func() {
			next := w.awaitGrant(e, g.Name, owner, e.longTTL)
			section.enter(e, next)
			e.release(e.store(i), next.Grant)
		})
	}
	section.enter(e, g)
	e.release(e.store(0), g.Grant)
	all.Wait()
}

func canceledWaiterGetsNoGrant(e *env) {
	g := e.acquire(e.store(0), e.leaseName("ended"), "a", e.longTTL)
	ctx, cancel := context.WithCancelCause(context.Background())
	w := e.startWait(ctx, e.store(1), g.Name, "b", e.longTTL)
	w.awaitQueued(e, e.store(1), g.Name)
	cancel(errCanceledByTest)
	<-w.done
	e.assertCanceled("wait", w.err)
	if w.grant.Grant != (lease.Grant{}) {
		e.Errorf("wait: got grant %+v with error %v, want the zero Grant", w.grant.Grant, w.err)
	}
	e.assertHeld(e.store(1), g) // uses the waiter's handle, so the cancellation reaches the store first
	e.release(e.store(0), g.Grant)
	// A store that grants the lease before it notices the cancellation must release that grant promptly.
	e.poll("acquire the lease after a waiter was canceled", func() bool {
		_, err := e.tryAcquire(e.store(0), g.Name, "c", e.longTTL)
		return err == nil
	})
}

// queueTimeDoesNotUseUpTTL keeps a waiter queued for longer than its TTL, and checks that its grant still has time
// left. The delays before the waiter is queued and after the store responds do count against the TTL, so a try counts
// as failed only if both delays were short.
func queueTimeDoesNotUseUpTTL(e *env) {
	const tries = 5
	low := 0
	for try := range tries {
		g := e.acquire(e.store(0), e.leaseName(fmt.Sprint("patient ", try)), "a", e.longTTL)
		began := time.Now()
		w := e.startWait(context.Background(), e.store(1), g.Name, "b", e.shortTTL)
		w.awaitQueued(e, e.store(1), g.Name)
		early := time.Since(began)
		e.sleepSince(time.Now(), e.shortTTL*3/2)
		freed := time.Now()
		e.release(e.store(0), g.Grant)
		next := w.awaitGrant(e, g.Name, "b", e.shortTTL)
		remaining, late := next.Remaining(), time.Since(freed)
		switch {
		case remaining >= e.shortTTL/3:
			e.takeOver(e.store(1), timedGrant{Grant: next.Grant, sentAt: freed, receivedAt: next.receivedAt}, "c", e.shortTTL)
			return
		case early < e.shortTTL/4 && late < e.shortTTL/4:
			low++
		}
		e.Logf("Remaining is %v for a TTL of %v after a wait of %v, %v after the release", remaining, e.shortTTL, freed.Sub(began), late)
	}
	if low == tries {
		e.Errorf("in each of %d waits the grant had little of its TTL left; time in the wait queue must not count against the TTL", tries)
		return
	}
	e.Skip("this machine is too slow to inspect a grant before it expires")
}
