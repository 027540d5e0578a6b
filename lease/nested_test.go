package lease_test

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// breakAndWait breaks a lease, and waits until its holder has noticed.
func breakAndWait(t *testing.T, s *faultyStore, name string) {
	t.Helper()
	if _, err := s.Break(bg, name); err != nil {
		t.Fatal(err)
	}
	time.Sleep(lease.DefaultTTL)
}

func TestLock_EndsWithAnOuterLease(t *testing.T) {
	type lockFunc func(ctx context.Context, name string) *lease.Handle
	for name, nest := range map[string]func(ctx context.Context, lock lockFunc, shutDown func()) *lease.Handle{
		"the job's context": func(ctx context.Context, lock lockFunc, _ func()) *lease.Handle { return lock(ctx, "inner") },
		"a limit on the wait": func(ctx context.Context, lock lockFunc, _ func()) *lease.Handle {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return lock(ctx, "inner")
		},
		"a shutdown before the loss": func(ctx context.Context, lock lockFunc, shutDown func()) *lease.Handle {
			defer shutDown()
			return lock(ctx, "inner")
		},
		"hand over hand": func(ctx context.Context, lock lockFunc, _ func()) *lease.Handle {
			first := lock(ctx, "first")
			defer first.Unlock()
			return lock(first.Context(), "inner")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				ctx, shutDown := context.WithCancel(bg)
				defer shutDown()
				lock := func(ctx context.Context, name string) *lease.Handle {
					return mustLock(t, ctx, s, lease.Job{Name: name})
				}
				_ = lease.RunAll(ctx, s, lease.Job{}, []string{"outer", "other"}, func(ctx context.Context, _ []lease.Grant) error {
					h := nest(ctx, lock, shutDown)
					defer assertUnlocks(t, h)
					if time.Sleep(time.Minute); h.Context().Err() != nil {
						t.Errorf("the context ended without a loss: %v", context.Cause(h.Context()))
					}
					breakAndWait(t, s, "outer")
					if lost := assertLost(t, context.Cause(h.Context()), lease.ReasonBroken); lost.Name != "outer" {
						t.Errorf("the cause names the lease %q", lost.Name)
					}
					assertHeld(t, s, "inner") // while its work stops
					return nil
				})
			})
		})
	}
}

func TestLock_ADetachedLockOutlivesTheOuterLease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		_ = lease.Run(bg, s, lease.Job{Name: "outer"}, func(ctx context.Context, _ lease.Grant) error {
			payment := mustLock(t, context.WithoutCancel(ctx), s, lease.Job{Name: "payment"})
			defer assertUnlocks(t, payment)
			breakAndWait(t, s, "outer")
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			cleanup := mustLock(t, ctx, s, lease.Job{Name: "cleanup"})
			defer assertUnlocks(t, cleanup)
			if payment.Context().Err() != nil || cleanup.Context().Err() != nil {
				t.Errorf("the payment ended with %v, and the cleanup with %v", payment.Context().Err(), cleanup.Context().Err())
			}
			return nil
		})
	})
}
