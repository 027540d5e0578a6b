package lease_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// The name stays taken for AtLeast after a short job.
func TestRun_AtLeast(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		begun := time.Now()
		job := lease.Job{Name: "x", TTL: ttl, AtLeast: time.Minute}
		time.AfterFunc(59*time.Second, func() { isHeld(t, s, "x") })
		if err := lease.Run(bg, s, job, func(context.Context, lease.Grant) error { return nil }); err != nil {
			t.Error(err)
		}
		if d := time.Since(begun); d != time.Minute {
			t.Errorf("returned after %v", d)
		}
		isFree(t, s, "x")
	})
}

func TestRun_AtLeastOutlivesTheShutdown(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		ctx, cancel := context.WithCancel(bg)
		begun := time.Now()
		time.AfterFunc(time.Second, cancel)
		var told events
		job := lease.Job{Name: "x", TTL: ttl, AtLeast: time.Minute, Events: told.add}
		if err := lease.Run(ctx, s, job, func(context.Context, lease.Grant) error { return nil }); err != nil {
			t.Error(err)
		}
		if d := time.Since(begun); d != time.Second {
			t.Errorf("returned after %v, want when ctx ended", d)
		}
		if e, _ := told.first(t, lease.HoldExpiring); e.Err != nil || e.Remaining < 59*time.Second || e.Remaining > 60*time.Second {
			t.Errorf("left to expire: %+v", e)
		}
		time.Sleep(58 * time.Second)
		isHeld(t, s, "x")
		time.Sleep(2 * time.Second) // a granter counts longer
		isFree(t, s, "x")
	})
}

// What happens to the lease after the job was done does not undo the job.
func TestRun_AtLeastIsLost(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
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

// Whatever fails while the name is to stay taken, nobody else runs the same tick:
// not when a call fails, not when the store takes no ttl as long as that, not when the
// job panics and not when the store hangs for longer than the ttl.
func TestRun_AtLeastSurvivesFaults(t *testing.T) {
	for _, c := range []struct {
		name    string
		atLeast time.Duration
		fault   func(s *faulty, cancel func())
	}{
		{"one error, and then the end of the service", time.Minute, func(s *faulty, cancel func()) {
			n := 0
			s.renews = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				if n++; n == 1 {
					return lease.Grant{}, lease.ErrUnavailable
				}
				return call(ctx)
			}
			cancel()
		}},
		{"longer than the store's longest ttl", 30 * time.Hour, func(*faulty, func()) {}},
		{"a panic", time.Minute, func(*faulty, func()) { panic("boom") }},
		{"an outage in which renewals get through and answers do not", time.Minute, func(s *faulty, _ func()) {
			s.renews = late(time.Hour)
			s.releases = func(ctx context.Context, call func(context.Context) error) error { return call(ctx) }
			time.AfterFunc(3*ttl, s.noCut)
			s.renews = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				_, _ = call(ctx)
				return hangs(ctx, call)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *faulty) {
				ctx, cancel := context.WithCancel(bg)
				defer cancel()
				begun := time.Now()
				time.AfterFunc(c.atLeast-time.Second, func() { isHeld(t, s, "x") })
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
				time.Sleep(c.atLeast*101/100 - time.Since(begun))
				isFree(t, s, "x")
			})
		})
	}
}

// A lease that is not free is not reported as released.
func TestRun_ReleasedOnlyWhenItIs(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		s.releases = func(context.Context, func(context.Context) error) error { return lease.ErrUnavailable }
		var told events
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl, Events: told.add}, func(context.Context, lease.Grant) error { return nil })
		if err != nil {
			t.Error(err)
		}
		wantKinds(t, &told, lease.HoldAcquired, lease.HoldExpiring)
		e, at := told.first(t, lease.HoldExpiring)
		if !errors.Is(e.Err, lease.ErrUnavailable) {
			t.Errorf("left to expire because %v", e.Err)
		}
		time.Sleep(e.Remaining + ttl/100 - time.Since(at))
		isFree(t, s, "x")
	})
}

// Whoever counts the leases that are held needs an event for the end of each.
func TestRun_LostWhileKeptForAtLeast(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		var told events
		job := lease.Job{Name: "x", TTL: ttl, AtLeast: time.Minute, Events: told.add}
		if err := lease.Run(bg, s, job, s.Store.Release); err != nil {
			t.Error(err)
		}
		wantKinds(t, &told, lease.HoldAcquired, lease.HoldLost)
	})
}
