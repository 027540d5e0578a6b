package lease_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// literalStore responds to acquires as a generated mock does.
type literalStore struct {
	lease.CommonStore
	grant lease.Grant
}

func (s literalStore) Acquire(context.Context, string, string, time.Duration) (lease.Grant, error) {
	return s.grant, nil
}

func (s literalStore) AcquireAll(context.Context, []string, string, time.Duration) ([]lease.Grant, error) {
	return []lease.Grant{s.grant, s.grant}, nil
}

func TestAcquire_RejectsAGrantLiteralAtOnce(t *testing.T) {
	for _, g := range []lease.Grant{{}, {Name: "a", Owner: "me", Token: 1, TTL: time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			store, job, began := literalStore{memstore.New(), g}, lease.Job{Name: "a"}, time.Now()
			defer store.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			work := func(context.Context, lease.Grant) error { return nil }
			_, lockErr := lease.Lock(ctx, store, job)
			for name, err := range map[string]error{
				"Lock":     lockErr,
				"Run":      lease.Run(ctx, store, job, work),
				"RunLoop":  lease.RunLoop(ctx, store, job, work),
				"a permit": lease.Run(ctx, store, lease.Job{Name: "a", Slots: 2}, work),
				"RunAll":   lease.RunAll(ctx, store, lease.Job{}, []string{"a", "b"}, func(context.Context, []lease.Grant) error { return nil }),
			} {
				if !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), "memstore") || time.Since(began) > 0 {
					t.Errorf("%s: %v after %v, want ErrInvalid at once, with advice", name, err, time.Since(began))
				}
			}
		})
	}
}

func TestAcquire_ReleasesAGrantLiteral(t *testing.T) {
	store := memstore.New()
	defer store.Close()
	g, _ := store.Acquire(t.Context(), "a", "me", time.Hour)
	_, lockErr := lease.Lock(t.Context(), literalStore{store, lease.Grant{Name: g.Name, Owner: g.Owner, Token: g.Token}}, lease.Job{Name: "a"})
	if r, err := store.Get(t.Context(), "a"); !errors.Is(err, lease.ErrNotFound) || !errors.Is(lockErr, lease.ErrInvalid) {
		t.Errorf("Lock returned %v, and left %+v", lockErr, r)
	}
}
