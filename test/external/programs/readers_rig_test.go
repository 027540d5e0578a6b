package programs

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// These are the stores on which the recipe for readers and a writer is tested. A client waits and fails in its own way, so
// it is left out only where that does not matter.
var (
	onPostgres      = []storeKind{{"postgres", postgres.deploy, false}}
	lockStores      = slices.Concat(raftStores, onPostgres)
	nodeAndPostgres = slices.Concat(raftStores[:1], onPostgres)
)

// side is one of the two ways to take the lock.
type side string

const (
	reader side = "reader"
	writer side = "writer"
)

func (s side) opposite() side {
	if s == reader {
		return writer
	}
	return reader
}

// lockedWork runs under the lock. A reader gets one grant, and a writer gets those of all permits.
type lockedWork = func(ctx context.Context, grants []lease.Grant) error

func doNothing(context.Context, []lease.Grant) error { return nil }

func workFor(d time.Duration) lockedWork {
	return func(ctx context.Context, _ []lease.Grant) error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(d):
			return nil
		}
	}
}

var (
	// patientJob waits without a limit. Its TTL is so long that a busy machine loses no lease.
	patientJob = lease.Job{Name: "orders/data", TTL: time.Minute, Poll: 100 * time.Millisecond, Logger: quiet}

	// impatientJob gives up soon, and shares the wait queue of patientJob.
	impatientJob = lease.Job{Name: patientJob.Name, TTL: patientJob.TTL, Poll: patientJob.Poll, MaxWait: 500 * time.Millisecond, Logger: quiet}
)

// sharedLock calls the recipe on a deployment, and fails the test whenever a writer works beside anyone else.
type sharedLock struct {
	*testing.T
	deployment
	ctx     context.Context // ends with the test
	callers sync.WaitGroup

	mu      sync.Mutex
	working map[*worker]bool
	served  map[side]int
}

type worker struct {
	side side
	ctx  context.Context
}

func withSharedLock(scenario func(l *sharedLock)) program {
	return func(t *testing.T, d deployment) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		l := &sharedLock{T: t, deployment: d, ctx: ctx, working: map[*worker]bool{}, served: map[side]int{}}
		defer l.callers.Wait()
		defer cancel()
		scenario(l)
	}
}

// run calls work under one side of the lock.
func (l *sharedLock) run(ctx context.Context, s side, store lease.CommonStore, job lease.Job, work lockedWork) error {
	if s == writer {
		return runAlone(ctx, store, job, func(ctx context.Context, grants []lease.Grant) error {
			defer l.enter(ctx, s)()
			return work(ctx, grants)
		})
	}
	return runShared(ctx, store, job, func(ctx context.Context, g lease.Grant) error {
		defer l.enter(ctx, s)()
		return work(ctx, []lease.Grant{g})
	})
}

// enter records the start of some work. Work counts for as long as its context allows it to go on. The Err method of that
// context reads the clock, so a goroutine that a busy machine has delayed does not count as an overlap.
func (l *sharedLock) enter(ctx context.Context, s side) (leave func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for other := range l.working {
		if (s == writer || other.side == writer) && other.ctx.Err() == nil && ctx.Err() == nil {
			l.Errorf("a %s has started beside a %s", s, other.side)
		}
	}
	w := &worker{s, ctx}
	l.working[w] = true
	l.served[s]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.working, w)
	}
}

// awaitMore waits until n further callers of side s have got the lock.
func (l *sharedLock) awaitMore(s side, n int) {
	l.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.served[s]
	}
	want := count() + n
	eventually(l, "further callers have got the lock as a "+string(s), func() bool { return count() >= want })
}

// holder is a call whose work lasts until finish is called, even after its context has ended.
type holder struct {
	side    side
	entered chan struct{} // closed when ctx and grants are set
	ended   chan struct{} // closed when the call has returned
	ctx     context.Context
	grants  []lease.Grant
	finish  func() error // ends the work or the wait, and returns the error of the call
}

// start begins a call in the background.
func (l *sharedLock) start(s side, store lease.CommonStore, job lease.Job) *holder {
	h := &holder{side: s, entered: make(chan struct{}), ended: make(chan struct{})}
	callCtx, cancel := context.WithCancel(l.ctx)
	var err error
	l.callers.Go(func() {
		defer close(h.ended)
		err = l.run(callCtx, s, store, job, func(ctx context.Context, grants []lease.Grant) error {
			h.ctx, h.grants = ctx, grants
			close(h.entered)
			<-callCtx.Done()
			return nil
		})
	})
	h.finish = func() error {
		cancel()
		<-h.ended
		return err
	}
	return h
}

// await waits until h has the lock, and returns h.
func (l *sharedLock) await(h *holder) *holder {
	l.Helper()
	if !l.getsLock(h) {
		l.Fatalf("the %s has not got the lock: %v", h.side, h.finish())
	}
	return h
}

// getsLock waits until h has the lock or its call has failed, and reports which has happened.
func (l *sharedLock) getsLock(h *holder) bool {
	l.Helper()
	select {
	case <-h.entered:
		return true
	case <-h.ended:
	case <-time.After(2 * time.Minute):
		l.Fatalf("the %s starves; its call ends with: %v", h.side, h.finish())
	}
	return false
}

// hold starts a patient call on a replica, and waits until it has the lock.
func (l *sharedLock) hold(s side, replica int) *holder {
	l.Helper()
	return l.await(l.start(s, l.stores[replica], patientJob))
}

// awaitClosedGate waits until a writer has the lease that keeps new readers out.
func (l *sharedLock) awaitClosedGate(store lease.CommonStore) {
	l.Helper()
	eventually(l, "a writer has the gate", func() bool {
		gate, _ := store.Get(l.ctx, patientJob.Name) // after an error, there is no owner
		return strings.HasPrefix(gate.Owner, "writer/")
	})
}

// wantBlocked fails the test if a call gets the lock. On a busy machine, a call can reach its MaxWait before the store has
// responded, so wantBlocked repeats the call until the store refuses it.
func (l *sharedLock) wantBlocked(ctx context.Context, s side, store lease.CommonStore) {
	l.Helper()
	eventually(l, "the store refuses a "+string(s), func() bool {
		err := l.run(ctx, s, store, impatientJob, doNothing)
		if err == nil {
			l.Fatalf("a %s has got the lock, want it to wait", s)
		}
		return errors.Is(err, lease.ErrHeld)
	})
}

// keepCalling starts a caller that asks again as soon as its work has ended, until stop is called.
func (l *sharedLock) keepCalling(s side, store lease.CommonStore, job lease.Job, work lockedWork) (stop func()) {
	ctx, stop := context.WithCancel(l.ctx)
	l.callers.Go(func() {
		for ctx.Err() == nil {
			if err := l.run(ctx, s, store, job, work); err != nil {
				_ = workFor(100*time.Millisecond)(ctx, nil) // a closed store fails at once
			}
		}
	})
	return stop
}
