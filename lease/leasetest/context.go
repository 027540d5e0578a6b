package leasetest

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/lease"
)

var contextCases = []testCase{
	{"G6 an acquire whose context has ended grants nothing", 0, canceledAcquire},
	{"G6 a canceled renewal or release leaves the grant live", 0, canceledRenewAndRelease},
	{"G6 reads and writes report a canceled context", 0, canceledReadsAndWrites},
	{"G6 a call that is canceled in flight can be retried", 0, canceledInFlight},
}

// canceledContext returns a context that was canceled with errCanceledByTest as its cause.
func canceledContext() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(errCanceledByTest)
	return ctx
}

// assertCanceled checks the error of a call whose context was canceled with errCanceledByTest.
func (e *env) assertCanceled(what string, err error) {
	e.Helper()
	if !errors.Is(err, errCanceledByTest) {
		e.Errorf("%s: error %v, want one that wraps the context's cause %q (G6)", what, err, errCanceledByTest)
	}
	if !errors.Is(err, lease.ErrUnavailable) && !errors.Is(err, lease.ErrUnknownOutcome) {
		e.Errorf("%s: error %v, want ErrUnavailable or ErrUnknownOutcome (G6)", what, err)
	}
	if errors.Is(err, lease.ErrHeld) || errors.Is(err, lease.ErrLost) || errors.Is(err, lease.ErrInvalid) {
		e.Errorf("%s: error %v must not also match ErrHeld, ErrLost or ErrInvalid (G6)", what, err)
	}
}

func canceledAcquire(e *env) {
	name := e.leaseName("not granted")
	g, err := e.store(0).Acquire(canceledContext(), name, "a", e.longTTL)
	e.assertCanceled("acquire", err)
	if g != (lease.Grant{}) {
		e.Errorf("acquire: got grant %+v with an error, want the zero Grant", g)
	}
	if errors.Is(err, lease.ErrUnknownOutcome) {
		e.release(e.store(0), e.acquire(e.store(0), name, "a", e.longTTL).Grant)
	}
	e.acquire(e.store(1), name, "b", e.longTTL) // ErrUnavailable means that the call had no effect
}

func canceledRenewAndRelease(e *env) {
	g := e.acquire(e.store(0), e.leaseName("stays"), "a", e.longTTL)
	_, err := e.store(0).Renew(canceledContext(), g.Grant, 2*e.longTTL)
	e.assertCanceled("renew", err)
	e.assertHeld(e.store(1), g)
	err = e.store(0).Release(canceledContext(), g.Grant)
	e.assertCanceled("release", err)
	if errors.Is(err, lease.ErrUnavailable) && !errors.Is(err, lease.ErrUnknownOutcome) {
		e.assertHeld(e.store(1), g)
		e.renew(e.store(0), g.Grant, e.longTTL)
	}
}

func canceledReadsAndWrites(e *env) {
	g := e.acquire(e.store(0), e.leaseName("others"), "a", e.longTTL)
	if w, ok := e.store(0).(lease.Waiter); ok {
		_, err := w.AcquireWait(canceledContext(), e.leaseName("not granted"), "a", e.longTTL)
		e.assertCanceled("acquire and wait", err)
	}
	if d, ok := e.store(0).(lease.DataStore); ok {
		e.assertCanceled("put", d.Put(canceledContext(), g.Grant, []byte("x")))
	}
	if i, ok := e.store(0).(lease.Inspector); ok {
		_, err := i.Get(canceledContext(), g.Name)
		e.assertCanceled("get", err)
		_, err = i.List(canceledContext(), e.prefix)
		e.assertCanceled("list", err)
	}
	if w, ok := e.store(0).(lease.Watcher); ok {
		e.assertCanceled("watch", w.Watch(canceledContext(), e.prefix, 0, func(lease.Event) error { return nil }))
	}
	e.assertHeld(e.store(1), g)
}

func canceledInFlight(e *env) {
	for i := range 32 {
		name := e.leaseName(fmt.Sprint("midway ", i))
		ctx, cancel := context.WithCancelCause(context.Background())
		go cancel(errCanceledByTest)
		g, err := e.store(i).Acquire(ctx, name, "a", e.longTTL)
		<-ctx.Done()
		if err != nil {
			e.assertCanceled("acquire", err)
		}
		again := e.acquire(e.store(i), name, "a", e.longTTL)
		if err == nil && again.Token != g.Token {
			e.Errorf("%q: token %d, want the previous call's token %d", name, again.Token, g.Token)
		}
		e.assertHeld(e.store(i+1), again)

		ctx, cancel = context.WithCancelCause(context.Background())
		go cancel(errCanceledByTest)
		err = e.store(i).Release(ctx, again.Grant)
		<-ctx.Done()
		if err != nil {
			e.assertCanceled("release", err)
			e.release(e.store(i), again.Grant)
		}
		e.assertHigherToken(e.acquire(e.store(i+1), name, "b", e.longTTL).Grant, again.Grant)
	}
}
