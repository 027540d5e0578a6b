package lease_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// TestSingleton_Contract in test/external/sql tests the SingletonStore contract on every kind of store.

func TestSingleton_DisabledCallsNoStore(t *testing.T) {
	ctx := t.Context()
	s := lease.SingletonConfig{Disabled: true}.New(struct{ lease.ReadableStore }{}) // any call panics
	for _, owner := range []string{"a", "b"} {
		acquired, err1 := s.TryAcquire(ctx, "job", owner, time.Minute)
		renewed, err2 := s.Renew(ctx, "job", owner, time.Minute)
		if err := errors.Join(err1, err2, s.Release(ctx, "job", owner)); !acquired || !renewed || err != nil {
			t.Errorf("owner %s: acquired %t, renewed %t, error %v", owner, acquired, renewed, err)
		}
	}
	if g := s.Guarantee(); g != 0 {
		t.Errorf("guarantee %v, want none", g)
	}
	ok, err := s.TryAcquire(ctx, "", "", 0)
	if invalid, is := errors.AsType[*lease.InvalidError](err); ok || !is || len(invalid.Faults) != 3 {
		t.Errorf("invalid arguments: %t, error %v, want all three reported", ok, err)
	}
}

// delayingStore delays the response to each acquire. It does not execute the first release, but saves its grant and
// returns ErrUnknownOutcome, so that the test can execute that release later.
type delayingStore struct {
	*memstore.Store
	delay          time.Duration
	delayedRelease *lease.Grant
}

func (n *delayingStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	defer time.Sleep(n.delay)
	return n.Store.Acquire(ctx, name, owner, ttl)
}

func (n *delayingStore) Release(ctx context.Context, g lease.Grant) error {
	if n.delayedRelease == nil {
		n.delayedRelease = &g
		return lease.ErrUnknownOutcome
	}
	return n.Store.Release(ctx, g)
}

func TestSingleton_LateReleaseSparesTheNextLease(t *testing.T) {
	ctx, n := t.Context(), &delayingStore{Store: memstore.New()}
	defer n.Close()
	s := lease.NewSingleton(n)
	tryAcquire := func(owner string, want bool) {
		t.Helper()
		if ok, err := s.TryAcquire(ctx, "job", owner, time.Hour); ok != want || err != nil {
			t.Fatalf("owner %s: %t, error %v, want %t", owner, ok, err, want)
		}
	}
	tryAcquire("a", true)
	if err := s.Release(ctx, "job", "a"); !errors.Is(err, lease.ErrUnknownOutcome) {
		t.Fatalf("release: error %v, want lease.ErrUnknownOutcome", err)
	}
	tryAcquire("a", true)
	if err := n.Store.Release(ctx, *n.delayedRelease); err != nil {
		t.Fatal(err)
	}
	tryAcquire("b", false)
}

func TestSingleton_ResponseAfterTheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &delayingStore{Store: memstore.New(), delay: 2 * time.Minute}
		defer n.Close()
		if ok, err := lease.NewSingleton(n).TryAcquire(t.Context(), "job", "a", time.Minute); ok || err != nil {
			t.Errorf("%t, error %v, want false for a lease that has already expired", ok, err)
		}
	})
}
