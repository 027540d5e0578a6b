package lease_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// G1: a release whose outcome was unknown is executed late, during the loop's next tenure. Both tenures have the same
// owner, so the second must have a new token, or the late release would end it.
func TestRunLoop_LateReleaseSparesTheNextTenure(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var late func()
		start := time.Now()
		s.configure(func() {
			s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
				if time.Since(start) > ttl*15/100 { // between the two tenures
					return call(ctx)
				}
				late = func() { _ = call(bg) }
				return lease.ErrUnknownOutcome
			}
		})
		var first uint64
		ctx, cancel := context.WithCancel(bg)
		err := lease.RunLoop(ctx, s, lease.Job{Name: "x", TTL: ttl, ReleaseTimeout: ttl / 10}, func(_ context.Context, g lease.Grant) error {
			if first == 0 {
				first = g.Token
				return nil
			}
			late()
			assertHeld(t, s, "x")
			if g.Token <= first {
				t.Errorf("token %d after %d whose release is still in flight", g.Token, first)
			}
			cancel()
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// G1: an acquire is canceled, and the release of its grant is executed late. That release does not affect the next call
// to Run, because each call has its own owner.
func TestRun_LateReleaseSparesTheNextCall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		job := lease.Job{Name: "x", Owner: "a", TTL: ttl}
		var late func()
		ctx, cancel := context.WithCancel(bg)
		s.configure(func() {
			s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				g, err := call(ctx)
				cancel()
				return g, err
			}
			s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
				late = func() { _ = call(bg) }
				return lease.ErrUnknownOutcome
			}
		})
		if err := lease.Run(ctx, s, job, failIfCalled(t)); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		s.clearFaults()
		err := lease.Run(bg, s, job, func(context.Context, lease.Grant) error {
			late()
			assertHeld(t, s, "x")
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
