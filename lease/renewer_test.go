package lease_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// slowRenewalStore is a store whose nth renewal takes delay(n) to respond.
type slowRenewalStore struct {
	lease.Store
	calls atomic.Int32
	delay func(n int32) time.Duration
}

func (s *slowRenewalStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	g, err := s.Store.Renew(ctx, g, ttl)
	select {
	case <-time.After(s.delay(s.calls.Add(1))):
		return g, err
	case <-ctx.Done():
		return lease.Grant{}, lease.ErrUnknownOutcome
	}
}

func TestRun_RetriesASlowRenewalConcurrently(t *testing.T) {
	for name, delay := range map[string]func(int32) time.Duration{
		"every renewal is slow":  func(int32) time.Duration { return 5 * time.Second },
		"two of three never end": func(n int32) time.Duration { return time.Duration(n%3) * time.Hour },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := memstore.New()
				defer store.Close()
				err := lease.Run(t.Context(), &slowRenewalStore{Store: store, delay: delay}, lease.Job{Name: "job"}, func(ctx context.Context, _ lease.Grant) error {
					time.Sleep(5 * time.Minute)
					return context.Cause(ctx)
				})
				if err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// However long the backoff has become, a holder notices a store that returns shortly before the deadline. That takes
// only a few more renewals than the backoff alone would send.
func TestRun_RetriesARenewalUntilTheDeadline(t *testing.T) {
	const lastMoment = 200 * time.Millisecond
	for ttl, maxRenewals := range map[time.Duration]int{5 * time.Second: 20, lease.DefaultTTL: 25, time.Minute: 30} {
		for range 20 { // the backoff has jitter
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				var held atomic.Pointer[lease.Grant]
				renewals := 0
				s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
					if renewals++; held.Load().Remaining() > lastMoment {
						return failCall(ctx, call)
					}
					return call(ctx)
				}
				err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
					held.Store(&g)
					time.Sleep(g.Remaining() + lastMoment)
					return context.Cause(ctx)
				})
				if err != nil || renewals > maxRenewals {
					t.Fatalf("TTL %v: got %v after %d renewals, want no error after at most %d", ttl, err, renewals, maxRenewals)
				}
			})
		}
	}
}
