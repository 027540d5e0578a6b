package lease_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/lease"
)

// delayResponse returns an interceptor that executes the call immediately and delays the response by d, ignoring
// ctx.
func delayResponse(d time.Duration) interceptor {
	return func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
		g, err := call(ctx)
		time.Sleep(d)
		return g, err
	}
}

// G4, rules 6 and 11: the response to a renewal arrives after the deadline that it should have extended.
// The job ends at that deadline, and the response does not revive it.
// This is case 3 of test/cases.md.
func TestRun_RenewalResponseIsLate(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var rec eventRecorder
		s.onRenew = delayResponse(ttl * 9 / 10) // the response arrives shortly before the renewed grant expires
		start := time.Now()
		err := lease.Run(bg, s, lease.Job{Name: "x", Owner: "a", TTL: ttl, Events: rec.add}, func(ctx context.Context, g lease.Grant) error {
			<-ctx.Done()
			if got, want := time.Since(start), lease.Shorter(ttl)-defaultMargin; got != want {
				t.Errorf("stopped after %v, want %v", got, want)
			}
			for range 200 {
				assertLost(t, g.Check(), lease.ReasonExpired)
				time.Sleep(ttl / 50)
			}
			return nil
		})
		assertLost(t, err, lease.ReasonExpired)
		assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldJeopardy, lease.HoldLost)
		assertFree(t, s, "x")
	})
}

// Rule 11: the process freezes during a renewal, and resumes with the response after the old deadline but before
// the new one. The lease is lost, although no timer or Check observed the old deadline.
func TestRun_FrozenDuringARenewal(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var rec eventRecorder
		s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			g, err := call(ctx)
			s.clock.jump(ttl*8/10, 0)
			if err := g.Check(); err != nil {
				t.Errorf("invalid test: the renewed grant has expired too: %v", err)
			}
			return g, err
		}
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl, Events: rec.add}, func(ctx context.Context, g lease.Grant) error {
			<-ctx.Done()
			assertLost(t, context.Cause(ctx), lease.ReasonExpired)
			synctest.Wait()
			return g.Check()
		})
		assertLost(t, err, lease.ReasonExpired)
		assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldLost)
	})
}

// The response to an acquire takes longer than the TTL. The job does not start under that grant.
// This is case 3 of test/cases.md.
func TestRun_AcquireResponseIsLate(t *testing.T) {
	for _, wait := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			s.onAcquire = delayResponse(ttl + time.Second)
			time.AfterFunc(ttl/2, s.clearFaults)
			var store lease.Store = s
			if !wait {
				store = polledStore{s}
			}
			err := lease.Run(bg, store, lease.Job{Name: "x", TTL: ttl}, func(_ context.Context, g lease.Grant) error {
				if g.Token != 2 {
					t.Errorf("began with token %d, want the one after the late one", g.Token)
				}
				return g.Check()
			})
			if err != nil {
				t.Error(err)
			}
			assertFree(t, s, "x")
		})
	}
}

func TestRun_AcquireResponseIsLateWithNoWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		s.onAcquire = delayResponse(ttl - time.Second) // within the TTL, but not within the TTL minus the margin
		time.AfterFunc(time.Second, s.clearFaults)
		job := lease.Job{Name: "x", TTL: ttl, Margin: 2 * time.Second, NoWait: true}
		err := lease.Run(bg, s, job, func(context.Context, lease.Grant) error {
			t.Error("the job began")
			return nil
		})
		assertLost(t, err, lease.ReasonExpired)
		synctest.Wait() // Run did not wait for the release, because MaxWait had passed
		assertFree(t, s, "x")
	})
}

// G4, rule 8: the job notices suspends and steps of the wall clock. As in a real suspend, no timer advances during the
// jump, because it takes no virtual time.
// This is case 22 of test/cases.md.
func TestRun_ClocksThatJump(t *testing.T) {
	for _, c := range []struct {
		name       string
		boot, wall time.Duration
		lost       bool
	}{
		{"suspended for an hour", time.Hour, time.Hour, true},
		{"suspended, and the wall clock was set back an hour", time.Hour, 0, true},
		{"the wall clock was set forward an hour", 0, time.Hour, true},
		{"the wall clock was set back an hour", 0, -time.Hour, false},
		{"suspended for a moment", 4 * time.Second, 4 * time.Second, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
					time.Sleep(time.Minute)
					s.clock.jump(c.boot, c.wall)
					jumped := time.Now()
					if !c.lost {
						time.Sleep(time.Minute)
						return errors.Join(ctx.Err(), g.Check())
					}
					<-ctx.Done() // the context must end without a call to Check
					if d := time.Since(jumped); d > ttl/15 {
						t.Errorf("the context ended %v after the jump", d)
					}
					s.clock.jump(-c.boot, -c.wall)
					return g.Check()
				})
				if !c.lost {
					if err != nil {
						t.Error(err)
					}
					return
				}
				assertLost(t, err, lease.ReasonExpired)
			})
		})
	}
}

// G4: the first Check after a freeze fails and cancels the job's context.
func TestRun_FirstCheckAfterAFreeze(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		for range 200 {
			err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
				s.clock.jump(ttl, 0)
				err := g.Check()
				if err == nil {
					t.Fatal("Check succeeds after the freeze")
				}
				if ctx.Err() == nil {
					t.Error("Check failed, but the context is not canceled")
				}
				return err
			})
			assertLost(t, err, lease.ReasonExpired)
		}
	})
}

// Run reports a loss if the job was frozen past the deadline, even if it returns before anything reads the clock.
func TestRun_ReturnsAfterAFreeze(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(context.Context, lease.Grant) error {
			s.clock.jump(ttl, 0)
			return nil
		})
		assertLost(t, err, lease.ReasonExpired)
	})
}

// Process A freezes, process B acquires the lease and dies, and A resumes. A's old job is canceled with a LostError,
// and A's new grant has a higher token than both earlier grants.
// This is case 21 of test/cases.md.
func TestRunLoop_FreezesAndWakes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, a *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		b := a.otherProcess()
		var tokens []uint64
		err := lease.RunLoop(ctx, a, lease.Job{Name: "x", Owner: "a", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
			tokens = append(tokens, g.Token)
			if len(tokens) > 1 {
				cancel()
				return nil
			}
			a.clock.freeze() // a frozen process also sends nothing
			a.disconnect()
			other, err := b.AcquireWait(bg, "x", "b", ttl)
			if err != nil || other.Token != 2 {
				t.Errorf("b: %v, %v", other, err)
			}
			time.Sleep(3 * ttl) // b's grant has expired by now
			a.clock.thaw()
			a.clearFaults()
			assertLost(t, g.Check(), lease.ReasonExpired)
			synctest.Wait()
			assertLost(t, context.Cause(ctx), lease.ReasonExpired)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if len(tokens) != 2 || tokens[0] != 1 || tokens[1] != 3 {
			t.Errorf("tokens %v, want 1 and 3", tokens)
		}
	})
}

// A store that ignores its ctx cannot delay the detection of the deadline (G4).
func TestRun_RenewalThatHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		free := make(chan struct{})
		s.onRenew = func(context.Context, func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			<-free
			return lease.Grant{}, lease.ErrUnknownOutcome
		}
		start := time.Now()
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, _ lease.Grant) error {
			<-ctx.Done()
			if got, want := time.Since(start), lease.Shorter(ttl)-defaultMargin; got != want {
				t.Errorf("stopped after %v, want %v", got, want)
			}
			close(free)
			return nil
		})
		assertLost(t, err, lease.ReasonExpired)
	})
}

// G4, rule 8: a hanging store can neither hide a suspend nor delay the report of the loss.
func TestRun_SuspendedWhileARenewalHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var rec eventRecorder
		s.onRenew = delayResponse(time.Hour)
		start := time.Now()
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl, Events: rec.add}, func(ctx context.Context, _ lease.Grant) error {
			time.Sleep(ttl / 2)
			s.clock.jump(ttl/4, 0)
			<-ctx.Done()
			if got, want := time.Since(start), lease.Shorter(ttl)-defaultMargin-ttl/4; got != want {
				t.Errorf("stopped after %v, want %v", got, want)
			}
			synctest.Wait()
			assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldJeopardy, lease.HoldLost)
			return nil
		})
		assertLost(t, err, lease.ReasonExpired)
		if got := s.callCount("renew"); got > 4 {
			t.Errorf("%d renewals, want one for each fifth of the TTL that they hung", got)
		}
	})
}

// slowedClock is the clock of a machine whose time daemon slows it by a tenth. Virtual time is the slowed time, so
// that timers are slow too, and Raw is the true time.
type slowedClock struct{ start time.Time }

func (c slowedClock) Now() clock.Reading {
	d := time.Since(c.start)
	return clock.Reading{Boot: d, Wall: d, Raw: d * 10 / 9}
}

// G4, rule 33: Done closes at the deadline although all timers are slow, and nothing calls Check or Err.
func TestRun_SlewedTimers(t *testing.T) {
	for _, renew := range []interceptor{hangCall, failCall} {
		for length := time.Second; length < time.Hour; length *= 3 {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				c := slowedClock{time.Now()}
				s.onRenew = renew
				s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
					g, err := call(ctx)
					return lease.AnchorOn(c).Grant(g.Name, g.Owner, g.Token, g.TTL, 0), err
				}
				err := lease.Run(bg, s, lease.Job{Name: "x", TTL: length, Margin: time.Millisecond}, func(ctx context.Context, _ lease.Grant) error {
					<-ctx.Done()
					if late := c.Now().Raw - (lease.Shorter(length) - time.Millisecond); late < 0 || late > 200*time.Microsecond {
						t.Errorf("TTL %v: stopped %v after the deadline", length, late)
					}
					return nil
				})
				assertLost(t, err, lease.ReasonExpired)
			})
		}
	}
}
