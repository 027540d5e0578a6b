package holder

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// failingStore fails every renewal with err, unless that is nil.
type failingStore struct {
	lease.Store
	err error
}

func (s failingStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if s.err != nil {
		return lease.Grant{}, s.err
	}
	return s.Store.Renew(ctx, g, ttl)
}

func TestHold_DistinguishesLateFromEarlyLosses(t *testing.T) {
	const ttl = 15 * time.Second
	for name, c := range map[string]struct {
		renewErr           error
		broken             bool
		holdFor            time.Duration
		wantLost, wantLate bool
	}{
		"kept":                          {holdFor: 3 * ttl},
		"the store is unavailable":      {renewErr: lease.ErrUnavailable, holdFor: 3 * ttl, wantLost: true, wantLate: true},
		"the store expires it early":    {renewErr: &lease.LostError{Reason: lease.ReasonExpired}, holdFor: 3 * ttl, wantLost: true},
		"broken":                        {broken: true, holdFor: 3 * ttl, wantLost: true},
		"broken after the last renewal": {broken: true, holdFor: time.Second, wantLost: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := memstore.New()
				defer store.Close()
				ctx, cancel := context.WithTimeout(t.Context(), c.holdFor)
				defer cancel()
				err := Hold(ctx, failingStore{store, c.renewErr}, lease.Job{Name: "job", TTL: ttl}, func() {
					if !c.broken {
						return
					}
					if _, err := store.Break(ctx, "job"); err != nil {
						t.Error(err)
					}
				})
				if errors.Is(err, lease.ErrLost) != c.wantLost || errors.Is(err, ErrLate) != c.wantLate || (err != nil) != c.wantLost {
					t.Errorf("got %v, want lost %t and late %t", err, c.wantLost, c.wantLate)
				}
			})
		})
	}
}
