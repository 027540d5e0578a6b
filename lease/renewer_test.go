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
