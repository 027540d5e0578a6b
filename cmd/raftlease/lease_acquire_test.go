package main

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// expiredGrantStore responds to its first acquire with a grant that has already expired.
type expiredGrantStore struct {
	store
	calls int
}

func (s *expiredGrantStore) Acquire(_ context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	s.calls++
	if s.calls == 1 {
		ttl = 0
	}
	return lease.NewAnchor().Grant(name, owner, 1, ttl, 0), nil
}

func TestAcquire_NeverReturnsAnExpiredGrant(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Hour} {
		g, err := (&cli{timeout: time.Hour}).acquire(t.Context(), &expiredGrantStore{}, "x", "a", time.Hour, wait)
		if err != nil || g.Check() != nil {
			t.Errorf("with --wait %v: %v left, %v", wait, g.Remaining(), err)
		}
	}
}
