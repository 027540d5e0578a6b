package lease_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/fastpath"
	"github.com/raftlease/raftlease/internal/base/renewal"
	"github.com/raftlease/raftlease/lease"
)

// starterStore offers a renewal.Starter, as a node and a client do.
type starterStore struct {
	*faultyStore
	fastpath.Offer
	schedule     renewal.Schedule
	startedCount atomic.Int64
	// beforeStart runs on the caller's goroutine before a renewal starts. It may be nil.
	beforeStart func(name string)
}

func newStarterStore(f *faultyStore) *starterStore {
	s := &starterStore{faultyStore: f}
	s.Offer = fastpath.NewOffer(s, renewal.Starter[lease.Grant]{Start: s.start, Schedule: &s.schedule})
	return s
}

func (s *starterStore) start(t *async.Task, g lease.Grant, ttl, _ time.Duration, done func(lease.Grant, error)) {
	s.startedCount.Add(1)
	if s.beforeStart != nil {
		s.beforeStart(g.Name)
	}
	t.Go(func(ctx context.Context) { done(s.faultyStore.Renew(ctx, g, ttl)) })
}

// starterJobTTL is the TTL of the jobs in this file. Their first renewal runs on a timer, and the later ones use the
// store's shared schedule.
const starterJobTTL = 12 * time.Second

func TestRun_StartsRenewalsUnlessTheStoreIsWrapped(t *testing.T) {
	type wrapper struct{ *starterStore }
	for name, c := range map[string]struct {
		wrap    bool
		slots   int
		started bool
	}{"store": {started: true}, "slots": {slots: 2, started: true}, "wrapper": {wrap: true}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, f *faultyStore) {
				s := newStarterStore(f)
				var store lease.Store = s
				if c.wrap {
					store = wrapper{s}
				}
				err := lease.Run(bg, store, lease.Job{Name: "job", TTL: starterJobTTL, Margin: time.Nanosecond, Slots: c.slots}, func(_ context.Context, g lease.Grant) error {
					time.Sleep(10 * starterJobTTL)
					return g.Check()
				})
				renewals, started := f.callCount("renew"), s.startedCount.Load()
				if err != nil || renewals < 30 || renewals > 36 || (started > 0) != c.started {
					t.Errorf("%v after %d renewals, %d of them by the starter", err, renewals, started)
				}
			})
		})
	}
}

// For half of the jobs, the call that starts a renewal blocks. The other jobs still renew on time, and each blocked job
// is canceled at its deadline.
func TestRun_BlockedRenewalsDelayNoOtherJob(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *faultyStore) {
		var blocking atomic.Bool
		unblock := make(chan struct{})
		s := newStarterStore(f)
		s.beforeStart = func(name string) {
			if blocking.Load() && name[0] == '1' {
				<-unblock
			}
		}
		ctx, cancel := context.WithCancel(bg)
		var jobs sync.WaitGroup
		for i := range 40 {
			job, blocked := lease.Job{Name: fmt.Sprint(i%2, " job ", i), TTL: starterJobTTL}, i%2 == 1
			var renewed atomic.Pointer[time.Time]
			job.Events = func(e lease.HoldEvent) {
				if e.Kind != lease.HoldRenewed {
					return
				}
				now := time.Now()
				last := renewed.Swap(&now)
				if !blocked && last != nil && now.Sub(*last) > starterJobTTL/3+10*time.Millisecond {
					t.Errorf("%s: %v between two renewals", job.Name, now.Sub(*last))
				}
			}
			jobs.Go(func() {
				err := lease.Run(ctx, s, job, func(ctx context.Context, _ lease.Grant) error {
					<-ctx.Done()
					if held := time.Since(*renewed.Load()); blocked && held != lease.Shorter(starterJobTTL)-starterJobTTL/10 {
						t.Errorf("%s: canceled %v after its last renewal", job.Name, held)
					}
					return nil
				})
				if errors.Is(err, lease.ErrLost) != blocked {
					t.Errorf("%s: %v", job.Name, err)
				}
			})
		}
		time.Sleep(starterJobTTL)
		blocking.Store(true)
		time.Sleep(3 * starterJobTTL)
		close(unblock)
		cancel()
		jobs.Wait()
	})
}

// Rule 11: a renewal that the store executed is of no use if its response arrives after the deadline.
func TestRun_StartedRenewalRevivesNoLostGrant(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *faultyStore) {
		respond := make(chan struct{})
		err := lease.Run(bg, newStarterStore(f), lease.Job{Name: "job", TTL: starterJobTTL}, func(ctx context.Context, g lease.Grant) error {
			time.Sleep(starterJobTTL)
			f.configure(func() {
				f.onRenew = func(_ context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
					g, err := call(bg)
					<-respond
					return g, err
				}
			})
			<-ctx.Done()
			close(respond)
			synctest.Wait()
			assertHeld(t, f, "job")
			assertLost(t, g.Check(), lease.ReasonExpired)
			return nil
		})
		assertLost(t, err, lease.ReasonExpired)
	})
}

// Rule 8: a job notices a suspend even while its next renewal is waiting in the store's shared schedule.
func TestRun_ScheduledRenewalSeesAClockJump(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *faultyStore) {
		err := lease.Run(bg, newStarterStore(f), lease.Job{Name: "job", TTL: starterJobTTL}, func(ctx context.Context, _ lease.Grant) error {
			time.Sleep(starterJobTTL/3 + time.Millisecond)
			f.clock.jump(time.Hour, 0)
			jumped := time.Now()
			<-ctx.Done()
			if took := time.Since(jumped); took > starterJobTTL/15 {
				t.Errorf("canceled %v after the jump", took)
			}
			return nil
		})
		assertLost(t, err, lease.ReasonExpired)
	})
}

// A renewal that runs through a renewal.Starter may have no timeout of its own, so the renewer must cancel it.
func TestRun_CancelsStartedRenewalsThatHang(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *faultyStore) {
		var inFlight atomic.Int64
		f.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			inFlight.Add(1)
			defer inFlight.Add(-1)
			return hangCall(ctx, call)
		}
		job := lease.Job{Name: "job", TTL: 5 * time.Minute}
		err := lease.Run(bg, newStarterStore(f), job, func(context.Context, lease.Grant) error {
			time.Sleep(4 * time.Minute)
			synctest.Wait()
			if n, all := inFlight.Load(), f.callCount("renew"); n != 3 || all < 10 {
				t.Errorf("%d of %d renewals are in flight, want 3 of at least 10", n, all)
			}
			return nil
		})
		if n := inFlight.Load(); err != nil || n != 0 {
			t.Errorf("%v, with %d renewals in flight", err, n)
		}
	})
}
