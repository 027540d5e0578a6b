package lease

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// expiredGrantStore responds to its first acquire with a grant that has already expired.
type expiredGrantStore struct {
	cli.Store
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
		g, err := acquire(t.Context(), &cli.Invocation{Timeout: time.Hour}, &expiredGrantStore{}, "x", "a", time.Hour, wait)
		if err != nil || g.Check() != nil {
			t.Errorf("with --wait %v: %v left, %v", wait, g.Remaining(), err)
		}
	}
}

func TestAcquireWait_PollsEarlyForABriefHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := memstore.New(), time.Now()
		defer s.Close()
		g, err := s.Acquire(t.Context(), "job", "holder", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(20*time.Millisecond, func() { _ = s.Release(t.Context(), g) })
		_, err = acquireWait(t.Context(), struct{ lease.Store }{s}, "job", "waiter", time.Minute)
		if waited := time.Since(began); err != nil || waited > 30*time.Millisecond {
			t.Errorf("%v after %v, want the lease soon after 20 ms", err, waited)
		}
	})
}
