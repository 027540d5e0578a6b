package lease_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func TestMargin_DefaultsToATenthOfTheTTLUpToTwoSeconds(t *testing.T) {
	for _, c := range []struct{ ttl, margin, want time.Duration }{
		{ttl: time.Second, want: 100 * time.Millisecond},
		{ttl: lease.DefaultTTL, want: 1500 * time.Millisecond},
		{ttl: time.Hour, want: 2 * time.Second},
		{ttl: time.Hour, margin: time.Nanosecond, want: time.Nanosecond},
	} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			check := func(_ context.Context, g lease.Grant) error {
				if got := lease.Shorter(c.ttl) - g.Remaining(); got != c.want {
					t.Errorf("%+v: the margin of %q is %v", c, g.Name, got)
				}
				return nil
			}
			job := lease.Job{TTL: c.ttl, Margin: c.margin}
			err := lease.RunAll(bg, s, job, accounts, func(ctx context.Context, all []lease.Grant) error { return check(ctx, all[1]) })
			job.Name = "single"
			if err := errors.Join(err, lease.Run(bg, s, job, check)); err != nil {
				t.Error(err)
			}
		})
	}
}

// The margin must not take much from the outage that a holder survives, wherever between two renewals that begins.
func TestMargin_KeepsMostOfTheOutageThatAHolderSurvives(t *testing.T) {
	for ttl, outage := range map[time.Duration]time.Duration{lease.DefaultTTL: 7800 * time.Millisecond, time.Hour: 39 * time.Minute} {
		for i := range time.Duration(100) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				job := lease.Job{Name: "x", TTL: ttl, Logger: slog.New(slog.DiscardHandler)}
				err := lease.Run(bg, s, job, func(ctx context.Context, _ lease.Grant) error {
					time.Sleep(ttl + ttl*i/300)
					s.configure(func() { s.onRenew = failCall })
					time.Sleep(outage)
					s.clearFaults()
					time.Sleep(ttl)
					return ctx.Err()
				})
				if err != nil {
					t.Errorf("with a TTL of %v, an outage of %v: %v", ttl, outage, err)
				}
			})
		}
	}
}

// One holder and one waiter are no overload, so only its context limits the waiter.
func TestLock_UsesItsWholeDeadlineWithoutMaxWait(t *testing.T) {
	for held, want := range map[time.Duration]error{8 * time.Second: nil, time.Minute: context.DeadlineExceeded} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			first := mustLock(t, bg, s, lease.Job{Name: "x"})
			defer first.Unlock()
			defer time.AfterFunc(held, func() { assertUnlocks(t, first) }).Stop()
			ctx, cancel := context.WithTimeout(bg, 10*time.Second)
			defer cancel()
			h, err := lease.Lock(ctx, s, lease.Job{Name: "x"})
			if err == nil {
				assertUnlocks(t, h)
			}
			if !errors.Is(err, want) {
				t.Errorf("held for %v: %v, want %v", held, err, want)
			}
		})
	}
}

// tenantStore puts a prefix before each name, but inherits an AcquireWait that does not.
type tenantStore struct{ *memstore.Store }

func (s tenantStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	g, err := s.Store.Acquire(ctx, "acme/"+name, owner, ttl)
	g.Name = name
	return g, err
}

func (s tenantStore) Release(ctx context.Context, g lease.Grant) error {
	g.Name = "acme/" + g.Name
	return s.Store.Release(ctx, g)
}

// waitingTenantStore has an AcquireWait of its own.
type waitingTenantStore struct{ tenantStore }

func (s waitingTenantStore) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	g, err := s.Store.AcquireWait(ctx, "acme/"+name, owner, ttl)
	g.Name = name
	return g, err
}

func TestRun_AWrapperThatChangesNamesServesOneCallerAtATime(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		for _, store := range []lease.Store{tenantStore{s.Store}, waitingTenantStore{tenantStore{s.Store}}} {
			var working atomic.Int32
			var callers sync.WaitGroup
			for range 5 {
				callers.Go(func() {
					err := lease.Run(bg, store, lease.Job{Name: "pay/7", MaxWait: 2 * time.Second}, func(context.Context, lease.Grant) error {
						defer working.Add(-1)
						if working.Add(1) > 1 {
							return errors.New("two callers hold the lease")
						}
						time.Sleep(50 * time.Millisecond)
						return nil
					})
					if err != nil {
						t.Errorf("%T: %v", store, err)
					}
				})
			}
			callers.Wait()
		}
	})
}
