package lease_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// The lease stays held for AtLeast after a short job.
func TestRun_AtLeast(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		start := time.Now()
		job := lease.Job{Name: "x", TTL: ttl, AtLeast: time.Minute}
		time.AfterFunc(59*time.Second, func() { assertHeld(t, s, "x") })
		if err := lease.Run(bg, s, job, func(context.Context, lease.Grant) error { return nil }); err != nil {
			t.Error(err)
		}
		if d := time.Since(start); d != time.Minute {
			t.Errorf("returned after %v", d)
		}
		assertFree(t, s, "x")
	})
}

func TestRun_AtLeastOutlivesTheShutdown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		start := time.Now()
		time.AfterFunc(time.Second, cancel)
		var rec eventRecorder
		job := lease.Job{Name: "x", TTL: ttl, AtLeast: time.Minute, Events: rec.add}
		if err := lease.Run(ctx, s, job, func(context.Context, lease.Grant) error { return nil }); err != nil {
			t.Error(err)
		}
		if d := time.Since(start); d != time.Second {
			t.Errorf("returned after %v, want when ctx ended", d)
		}
		if e, _ := rec.first(t, lease.HoldExpiring); e.Err != nil || e.Remaining < 59*time.Second || e.Remaining > 60*time.Second {
			t.Errorf("left to expire: %+v", e)
		}
		time.Sleep(58 * time.Second)
		assertHeld(t, s, "x")
		time.Sleep(2 * time.Second) // the store lengthens the TTL for drift
		assertFree(t, s, "x")
	})
}

// Losing the lease after the job has returned does not turn its success into an error.
func TestRun_LossDuringAtLeastIsNoError(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		time.AfterFunc(time.Second, func() {
			if _, err := s.Break(bg, "x"); err != nil {
				t.Error(err)
			}
		})
		job := lease.Job{Name: "x", TTL: ttl, AtLeast: time.Minute}
		if err := lease.Run(bg, s, job, func(context.Context, lease.Grant) error { return nil }); err != nil {
			t.Errorf("%v, want what the job returned", err)
		}
	})
}

// The lease stays held for AtLeast, so that no other replica runs the same tick, even if a call fails, the store
// rejects so long a TTL, the job panics, or the store hangs for longer than the TTL.
func TestRun_AtLeastSurvivesFaults(t *testing.T) {
	for _, c := range []struct {
		name    string
		atLeast time.Duration
		fault   func(s *faultyStore, cancel func())
	}{
		{"one error, then a shutdown", time.Minute, func(s *faultyStore, cancel func()) {
			n := 0
			s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				n++
				if n == 1 {
					return lease.Grant{}, lease.ErrUnavailable
				}
				return call(ctx)
			}
			cancel()
		}},
		{"longer than the store's longest ttl", 30 * time.Hour, func(*faultyStore, func()) {}},
		{"a panic", time.Minute, func(*faultyStore, func()) { panic("boom") }},
		{"an outage in which renewals arrive but responses are lost", time.Minute, func(s *faultyStore, _ func()) {
			s.onRenew = delayResponse(time.Hour)
			s.onRelease = func(ctx context.Context, call func(context.Context) error) error { return call(ctx) }
			time.AfterFunc(3*ttl, s.clearFaults)
			s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				_, _ = call(ctx)
				return hangCall(ctx, call)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				ctx, cancel := context.WithCancel(bg)
				defer cancel()
				start := time.Now()
				time.AfterFunc(c.atLeast-time.Second, func() { assertHeld(t, s, "x") })
				func() {
					defer func() { _ = recover() }()
					err := lease.Run(ctx, s, lease.Job{Name: "x", TTL: ttl, AtLeast: c.atLeast}, func(context.Context, lease.Grant) error {
						c.fault(s, cancel)
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				}()
				time.Sleep(c.atLeast*101/100 - time.Since(start))
				assertFree(t, s, "x")
			})
		})
	}
}

// If the release fails, the job emits HoldExpiring instead of HoldReleased.
func TestRun_FailedReleaseReportsExpiring(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		s.onRelease = func(context.Context, func(context.Context) error) error { return lease.ErrUnavailable }
		var rec eventRecorder
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl, Events: rec.add}, func(context.Context, lease.Grant) error { return nil })
		if err != nil {
			t.Error(err)
		}
		assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldExpiring)
		e, at := rec.first(t, lease.HoldExpiring)
		if !errors.Is(e.Err, lease.ErrUnavailable) {
			t.Errorf("left to expire because %v", e.Err)
		}
		time.Sleep(e.Remaining + ttl/100 - time.Since(at))
		assertFree(t, s, "x")
	})
}

// A loss during Job.AtLeast emits HoldLost, so that a handler that counts held leases sees the end of each one.
func TestRun_LostWhileKeptForAtLeast(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var rec eventRecorder
		job := lease.Job{Name: "x", TTL: ttl, AtLeast: time.Minute, Events: rec.add}
		if err := lease.Run(bg, s, job, s.Store.Release); err != nil {
			t.Error(err)
		}
		assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldLost)
	})
}
