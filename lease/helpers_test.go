package lease_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

const (
	ttl           = 10 * time.Second
	defaultMargin = ttl / 10
)

var (
	bg          = context.Background()
	errInjected = errors.New("cable unplugged")
)

// jumpingClock is a holder's clock: the virtual time of a synctest bubble, plus offsets that a test adds to the boot
// clock and the wall clock.
type jumpingClock struct {
	mu         sync.Mutex
	boot, wall time.Duration
	frozenAt   time.Duration // the time at which the clock froze; 0 while it runs
}

func (c *jumpingClock) Now() clock.Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.frozenAt
	if now == 0 {
		now = time.Duration(time.Now().UnixNano())
	}
	return clock.Reading{Boot: now + c.boot, Wall: now + c.wall}
}

func (c *jumpingClock) jump(boot, wall time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.boot += boot
	c.wall += wall
}

// freeze stops the clock until thaw is called.
func (c *jumpingClock) freeze() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozenAt = time.Duration(time.Now().UnixNano())
}

func (c *jumpingClock) thaw() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozenAt = 0
}

// faultyStore is one process's connection to a shared store, with that process's own clock. A test injects faults by
// setting onAcquire, onRenew or onRelease. These interceptors receive the real operation as their argument call.
type faultyStore struct {
	*memstore.Store
	clock *jumpingClock

	mu           sync.Mutex
	startedCalls []string // the operations started so far
	onAcquire    func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error)
	onRenew      func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error)
	onRelease    func(ctx context.Context, call func(context.Context) error) error
}

type interceptor = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error)

func (f *faultyStore) callCount(what string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(f.startedCalls), func(s string) bool { return s != what }))
}

// totalCalls returns the number of calls started so far.
func (f *faultyStore) totalCalls() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.startedCalls)
}

func (f *faultyStore) recordCall(what string) (acquires, renews interceptor, releases func(context.Context, func(context.Context) error) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.startedCalls = append(f.startedCalls, what)
	return f.onAcquire, f.onRenew, f.onRelease
}

// configure runs change under the lock, so that it can replace interceptors while calls are in flight.
func (f *faultyStore) configure(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// onOwnClock wraps call so that the deadlines of its grants are measured on this process's clock.
func (f *faultyStore) onOwnClock(call func(context.Context) (lease.Grant, error)) func(context.Context) (lease.Grant, error) {
	return func(ctx context.Context) (lease.Grant, error) {
		anchor, sent := lease.AnchorOn(f.clock), time.Now()
		g, err := call(ctx)
		if err != nil {
			return g, err
		}
		queueTime := time.Since(sent) // memstore has no latency, so all elapsed time was spent in its wait queue
		return anchor.Grant(g.Name, g.Owner, g.Token, g.TTL, queueTime), nil
	}
}

func intercept(ctx context.Context, hook interceptor, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
	if hook == nil {
		return call(ctx)
	}
	return hook(ctx, call)
}

func (f *faultyStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	hook, _, _ := f.recordCall("acquire")
	return intercept(ctx, hook, f.onOwnClock(func(ctx context.Context) (lease.Grant, error) {
		return f.Store.Acquire(ctx, name, owner, ttl)
	}))
}

func (f *faultyStore) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	hook, _, _ := f.recordCall("acquire all")
	grants := make([]lease.Grant, len(names))
	_, err := intercept(ctx, hook, f.onOwnClock(func(ctx context.Context) (lease.Grant, error) {
		all, err := f.Store.AcquireAll(ctx, names, owner, ttl)
		if err != nil {
			return lease.Grant{}, err
		}
		for i, g := range all {
			grants[i], _ = f.onOwnClock(func(context.Context) (lease.Grant, error) { return g, nil })(ctx)
		}
		return all[0], nil
	}))
	if err != nil {
		return nil, err
	}
	return grants, nil
}

func (f *faultyStore) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	hook, _, _ := f.recordCall("wait")
	return intercept(ctx, hook, f.onOwnClock(func(ctx context.Context) (lease.Grant, error) {
		return f.Store.AcquireWait(ctx, name, owner, ttl)
	}))
}

func (f *faultyStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	_, hook, _ := f.recordCall("renew")
	return intercept(ctx, hook, f.onOwnClock(func(ctx context.Context) (lease.Grant, error) {
		return f.Store.Renew(ctx, g, ttl)
	}))
}

func (f *faultyStore) Release(ctx context.Context, g lease.Grant) error {
	_, _, hook := f.recordCall("release")
	call := func(ctx context.Context) error { return f.Store.Release(ctx, g) }
	if hook == nil {
		return call(ctx)
	}
	return hook(ctx, call)
}

// polledStore hides all optional interfaces of a store, so that jobs must poll it.
type polledStore struct{ lease.Store }

// hangCall is an interceptor that blocks until ctx ends, without executing the call.
func hangCall(ctx context.Context, _ func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
	<-ctx.Done()
	return lease.Grant{}, errors.Join(lease.ErrUnknownOutcome, context.Cause(ctx))
}

// failCall is an interceptor that returns ErrUnavailable without executing the call.
func failCall(context.Context, func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
	return lease.Grant{}, errors.Join(lease.ErrUnavailable, errInjected)
}

// disconnect keeps all calls from reaching the store, until clearFaults is called.
func (f *faultyStore) disconnect() {
	f.configure(func() {
		f.onAcquire, f.onRenew = failCall, hangCall
		f.onRelease = func(ctx context.Context, _ func(context.Context) error) error {
			<-ctx.Done()
			return errors.Join(lease.ErrUnknownOutcome, context.Cause(ctx))
		}
	})
}

func (f *faultyStore) clearFaults() {
	f.configure(func() { f.onAcquire, f.onRenew, f.onRelease = nil, nil, nil })
}

// inVirtualTime runs test with a new store in a synctest bubble, which has virtual time and reports leaked goroutines.
func inVirtualTime(t *testing.T, test func(t *testing.T, s *faultyStore)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { withStore(t, test) })
}

// withStore runs test with a new store in the caller's bubble.
func withStore(t *testing.T, test func(t *testing.T, s *faultyStore)) {
	t.Helper()
	inner, err := memstore.Open(memstore.Config{Holder: &jumpingClock{}})
	if err != nil {
		t.Fatal(err)
	}
	defer inner.Close()
	test(t, &faultyStore{Store: inner, clock: &jumpingClock{}})
}

// otherProcess returns another process's connection to the same store.
func (f *faultyStore) otherProcess() *faultyStore {
	return &faultyStore{Store: f.Store, clock: &jumpingClock{}}
}

// eventRecorder collects the events of a job.
type eventRecorder struct {
	mu          sync.Mutex
	all         []lease.HoldEvent
	deliveredAt []time.Time
}

func (e *eventRecorder) add(h lease.HoldEvent) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.all = append(e.all, h)
	e.deliveredAt = append(e.deliveredAt, time.Now())
}

// kinds returns the kinds of the events, with consecutive duplicates removed.
func (e *eventRecorder) kinds() []lease.HoldEventKind {
	e.mu.Lock()
	defer e.mu.Unlock()
	var out []lease.HoldEventKind
	for _, h := range e.all {
		out = append(out, h.Kind)
	}
	return slices.Compact(out)
}

// first returns the first event of the given kind and the time of its delivery.
func (e *eventRecorder) first(t testing.TB, kind lease.HoldEventKind) (lease.HoldEvent, time.Time) {
	t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, h := range e.all {
		if h.Kind == kind {
			return h, e.deliveredAt[i]
		}
	}
	t.Fatalf("no event %q", kind)
	return lease.HoldEvent{}, time.Time{}
}

func assertEventKinds(t testing.TB, e *eventRecorder, want ...lease.HoldEventKind) {
	t.Helper()
	if got := e.kinds(); !slices.Equal(got, want) {
		t.Errorf("events %q, want %q", got, want)
	}
}

// assertFree checks that the lease can be acquired immediately.
func assertFree(t testing.TB, s *faultyStore, name string) {
	t.Helper()
	g, err := s.Store.Acquire(bg, name, "checker", time.Second)
	if err != nil {
		t.Errorf("acquire %q, which should be free: %v", name, err)
		return
	}
	if err := s.Store.Release(bg, g); err != nil {
		t.Error(err)
	}
}

// assertHeld checks that the lease is held, and returns the refusal.
func assertHeld(t testing.TB, s *faultyStore, name string) *lease.HeldError {
	t.Helper()
	_, err := s.Store.Acquire(bg, name, "checker", time.Second)
	var h *lease.HeldError
	if !errors.As(err, &h) {
		t.Errorf("acquire %q, which should be held: %v", name, err)
		return &lease.HeldError{}
	}
	return h
}

// assertLost checks that err is a LostError with the given reason, and returns it.
func assertLost(t testing.TB, err error, want lease.Reason) *lease.LostError {
	t.Helper()
	var l *lease.LostError
	if !errors.As(err, &l) {
		t.Errorf("%v, want a *lease.LostError that says %s", err, want)
		return &lease.LostError{}
	}
	if l.Reason != want {
		t.Errorf("lost because %s, want %s", l.Reason, want)
	}
	return l
}

// runUntilCanceled is a job that blocks until its context ends.
func runUntilCanceled(ctx context.Context, _ lease.Grant) error {
	<-ctx.Done()
	return ctx.Err()
}
