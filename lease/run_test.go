package lease_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// A job holds its lease for as long as it runs, and no longer.
func TestRun_HoldsWhileTheJobRuns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var rec eventRecorder
		began := false
		err := lease.Run(bg, s, lease.Job{Name: "x", Owner: "a", TTL: ttl, Events: rec.add},
			func(ctx context.Context, g lease.Grant) error {
				began = true
				if g.Name != "x" || !strings.HasPrefix(g.Owner, "a/") || g.Token != 1 || g.TTL != ttl {
					t.Errorf("grant %+v", g)
				}
				for range 10 {
					time.Sleep(time.Minute)
					if err := errors.Join(g.Check(), ctx.Err()); err != nil {
						t.Fatalf("after some minutes: %v", err)
					}
					if left := g.Remaining(); left < ttl/2 || left > ttl {
						t.Errorf("%v remain", left)
					}
					if until := time.Until(g.Deadline()); until != g.Remaining() {
						t.Errorf("the deadline is in %v, and %v remain", until, g.Remaining())
					}
					if h := assertHeld(t, s, "x"); h.Owner != g.Owner || h.Token != 1 {
						t.Errorf("held by %q with token %d", h.Owner, h.Token)
					}
				}
				return nil
			})
		if err != nil || !began {
			t.Errorf("run: %v, began: %v", err, began)
		}
		assertFree(t, s, "x")
		assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldRenewed, lease.HoldReleased)
		for _, kind := range []lease.HoldEventKind{lease.HoldAcquired, lease.HoldRenewed} {
			if e, _ := rec.first(t, kind); e.Remaining != lease.Shorter(ttl)-defaultMargin {
				t.Errorf("%s with %v remaining", kind, e.Remaining)
			}
		}
		if e, _ := rec.first(t, lease.HoldReleased); e.Err != nil || e.Remaining != 0 {
			t.Errorf("released: %+v", e)
		}
		// The lease is renewed every third of the TTL, or at intervals that are up to a fifth shorter.
		if n := s.callCount("renew"); n < 600*3/10 || n > 600*3/10*5/4+2 {
			t.Errorf("%d renewals in ten minutes", n)
		}
	})
}

func TestRun_ReturnsTheErrorOfTheJob(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var kept lease.Grant
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(_ context.Context, g lease.Grant) error {
			kept = g
			return errInjected
		})
		if err != errInjected {
			t.Errorf("%v, want the error of the job", err)
		}
		assertFree(t, s, "x")
		assertLost(t, kept.Check(), lease.ReasonReleased)
		if kept.Remaining() != 0 {
			t.Errorf("%v remain of a released grant", kept.Remaining())
		}
	})
}

// G4: the holder detects the loss on its own clock, exactly at the deadline. The context, Check and Run
// all report the reason.
// This is case 13 of test/cases.md.
func TestRun_StoreIsCutOff(t *testing.T) {
	for _, margin := range []time.Duration{time.Nanosecond, 3 * time.Second} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			var rec eventRecorder
			job := lease.Job{Name: "x", Owner: "a", TTL: ttl, Margin: margin, Events: rec.add}
			var sent, stopped time.Time
			s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				sent = time.Now()
				return call(ctx)
			}
			var owner string
			err := lease.Run(bg, s, job, func(ctx context.Context, g lease.Grant) error {
				owner = g.Owner
				if got, want := g.Remaining(), lease.Shorter(ttl)-margin; got != want {
					t.Errorf("begins with %v remaining, want %v", got, want)
				}
				time.Sleep(time.Minute)
				s.disconnect()
				s.configure(func() {
					s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
						if until, ok := ctx.Deadline(); !ok || until.After(time.Now().Add(g.Remaining())) {
							t.Errorf("a renewal may take until %v, which is past the deadline", until)
						}
						return hangCall(ctx, call)
					}
				})
				<-ctx.Done()
				stopped = time.Now()
				assertLost(t, context.Cause(ctx), lease.ReasonExpired)
				assertLost(t, g.Check(), lease.ReasonExpired)
				return nil
			})
			assertLost(t, err, lease.ReasonExpired)
			if want := fmt.Sprintf("run under lease %q: lease %q of owner %q with token 1 is lost: expired", "x", "x", owner); err == nil || err.Error() != want {
				t.Errorf("%v, want %s", err, want)
			}
			if got, want := stopped.Sub(sent), lease.Shorter(ttl)-margin; got != want {
				t.Errorf("stopped %v after the last renewal was sent, want %v", got, want)
			}
			if d := time.Since(stopped); d > ttl/5 {
				t.Errorf("tried to release for %v what had expired", d)
			}
			assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldRenewed, lease.HoldJeopardy, lease.HoldLost, lease.HoldExpiring)
			e, at := rec.first(t, lease.HoldJeopardy)
			if got, want := e.Remaining, stopped.Sub(at); got != want || !errors.Is(e.Err, lease.ErrUnknownOutcome) {
				t.Errorf("in jeopardy with %v left because %v, and it ends in %v", got, e.Err, want)
			}
			if _, at := rec.first(t, lease.HoldLost); !at.Equal(stopped) {
				t.Errorf("the loss was reported %v late", at.Sub(stopped))
			}
		})
	}
}

// The job keeps its lease when one renewal fails.
// This is case 14 of test/cases.md.
func TestRun_OneRenewalFails(t *testing.T) {
	for _, fault := range []struct {
		name      string
		intercept interceptor
	}{
		{"not executed", failCall},
		{"outcome unknown", hangCall},
		{"an error of another kind", func(context.Context, func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			return lease.Grant{}, errInjected
		}},
		{"a response with another grant", func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			g, err := call(ctx)
			g.Token++
			return g, err
		}},
		{"a response with an earlier deadline", func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			g, err := call(ctx)
			return g.WithMargin(ttl - 2*time.Second), err
		}},
	} {
		t.Run(fault.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				var rec eventRecorder
				var now atomic.Pointer[lease.Grant]
				var calls atomic.Int32
				s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
					n := calls.Add(1)
					if n == 3 {
						return fault.intercept(ctx, call)
					}
					if left := now.Load().Remaining(); n > 4 && left < ttl/2 {
						t.Errorf("renewal %d comes with %v left, want at least half of the TTL", n, left)
					}
					return call(ctx)
				}
				err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl, Events: rec.add}, func(ctx context.Context, g lease.Grant) error {
					now.Store(&g)
					time.Sleep(time.Minute)
					return errors.Join(ctx.Err(), g.Check())
				})
				if err != nil {
					t.Error(err)
				}
				assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldRenewed, lease.HoldJeopardy, lease.HoldRenewed, lease.HoldReleased)
			})
		})
	}
}

// The job keeps its lease while the store briefly has no leader.
// This is case 4 of test/cases.md.
func TestRun_RenewalsRetryThroughAnElection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
			for range 20 {
				s.configure(func() { s.onRenew = failCall })
				time.Sleep(5 * time.Second)
				s.clearFaults()
				time.Sleep(3 * time.Second)
				if err := errors.Join(ctx.Err(), g.Check()); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// Failed renewals are retried quickly at first and then with backoff. A success resets the backoff.
func TestRun_RenewalsBackOff(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var at []time.Time
		s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			at = append(at, time.Now())
			if len(at) == 9 {
				return call(ctx)
			}
			return failCall(ctx, call)
		}
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: time.Minute}, runUntilCanceled)
		assertLost(t, err, lease.ReasonExpired)
		if n := len(at); n < 17 || n > 50 {
			t.Fatalf("%d renewals", n)
		}
		for _, first := range []int{0, 9} {
			if d := at[first+1].Sub(at[first]); d > 100*time.Millisecond {
				t.Errorf("renewal %d comes %v after the one that did not work", first+1, d)
			}
			if d := at[first+7].Sub(at[first+6]); d < time.Second {
				t.Errorf("renewal %d comes %v after seven that did not work", first+7, d)
			}
		}
	})
}

// WithMargin returns a copy with a fixed deadline, which does not track renewals.
func TestRun_GrantWithMargin(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(_ context.Context, g lease.Grant) error {
			early := g.WithMargin(time.Second)
			if got, want := early.Remaining(), g.Remaining()-time.Second; got != want {
				t.Errorf("%v remain, want %v", got, want)
			}
			time.Sleep(ttl)
			assertLost(t, early.Check(), lease.ReasonExpired)
			if _, err := s.Break(bg, "x"); err != nil {
				t.Error(err)
			}
			time.Sleep(ttl / 2)
			assertLost(t, g.Check(), lease.ReasonBroken)
			if left := g.WithMargin(0).Remaining(); left != 0 {
				t.Errorf("%v remain in a copy of a lost grant", left)
			}
			return g.Check()
		})
		assertLost(t, err, lease.ReasonBroken)
	})
}

// A refused renewal ends the job immediately, and the error names the new holder.
func TestRun_RefusedRenewal(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var rec eventRecorder
		var kept lease.Grant
		start := time.Now()
		err := lease.Run(bg, s, lease.Job{Name: "x", Owner: "a", TTL: ttl, Events: rec.add}, func(ctx context.Context, g lease.Grant) error {
			kept = g
			if _, err := s.Break(bg, "x"); err != nil {
				t.Fatal(err)
			}
			if _, err := s.Store.Acquire(bg, "x", "b", ttl); err != nil {
				t.Fatal(err)
			}
			<-ctx.Done()
			if err := g.Check(); err == nil {
				t.Error("the context has ended, but Check succeeds")
			}
			return context.Cause(ctx)
		})
		l := assertLost(t, err, lease.ReasonTaken)
		if want := (lease.LostError{Name: "x", Owner: kept.Owner, Token: 1, Reason: lease.ReasonTaken, NewOwner: "b", NewToken: 2}); *l != want {
			t.Errorf("lost: %+v, want %+v", *l, want)
		}
		if d := time.Since(start); d > ttl/3 {
			t.Errorf("stopped after %v, want at the first renewal", d)
		}
		assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldLost)
		assertLost(t, kept.Check(), lease.ReasonTaken)
		if n := s.callCount("release"); n != 0 {
			t.Errorf("%d releases of a lease that another owner holds", n)
		}
		assertHeld(t, s, "x")
	})
}

func TestRun_BrokenByAnOperator(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
			if _, err := s.Break(bg, "x"); err != nil {
				t.Fatal(err)
			}
			return runUntilCanceled(ctx, g)
		})
		assertLost(t, err, lease.ReasonBroken)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%v, want it to wrap the job's error too", err)
		}
	})
}

func TestRun_StoreWasClosed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, _ lease.Grant) error {
			s.Close()
			<-ctx.Done()
			return nil
		})
		assertLost(t, err, lease.ReasonClosed)
	})
}

// During a shutdown, a slow job keeps the lease until it returns.
// This is case 17 of test/cases.md.
func TestRun_SlowJobOnShutdown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		var returned time.Time
		var releasedAt time.Time
		s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
			releasedAt = time.Now()
			if err := ctx.Err(); err != nil {
				t.Errorf("the release's context has ended: %v", err)
			}
			return call(ctx)
		}
		err := lease.Run(ctx, s, lease.Job{Name: "x", Owner: "a", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
			time.AfterFunc(time.Second, cancel)
			<-ctx.Done()
			for range 10 {
				time.Sleep(ttl)
				if err := g.Check(); err != nil {
					t.Errorf("while stopping: %v", err)
				}
				assertHeld(t, s, "x")
			}
			returned = time.Now()
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if !releasedAt.Equal(returned) {
			t.Errorf("released %v after the job returned", releasedAt.Sub(returned))
		}
		assertFree(t, s, "x")
	})
}

// The lease is released promptly if ctx is canceled during a renewal.
// This is case 16 of test/cases.md.
func TestRun_CancelledDuringARenewal(t *testing.T) {
	for _, done := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			ctx, cancel := context.WithCancel(bg)
			var slow time.Duration
			var inFlight atomic.Bool
			s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				inFlight.Store(true)
				defer inFlight.Store(false)
				cancel()
				<-ctx.Done() // Run must cancel the renewal, not wait for its timeout
				if !done {
					return lease.Grant{}, lease.ErrUnknownOutcome
				}
				time.Sleep(slow)
				return call(context.WithoutCancel(ctx)) // the request reaches the store anyway
			}
			s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
				if inFlight.Load() {
					t.Error("released while a renewal was in flight")
				}
				return call(ctx)
			}
			if done {
				slow = time.Second
			}
			var at time.Time
			err := lease.Run(ctx, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
				defer func() { at = time.Now() }()
				return runUntilCanceled(ctx, g)
			})
			if !errors.Is(err, context.Canceled) || errors.Is(err, lease.ErrLost) {
				t.Errorf("%v, want context.Canceled", err)
			}
			if d := time.Since(at); d != slow {
				t.Errorf("returned %v after the job", d)
			}
			assertFree(t, s, "x")
		})
	}
}

// A failed release is retried. If it keeps failing, Run reports it, gives up after ReleaseTimeout and returns no
// error.
func TestRun_ReleaseFails(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		n := 0
		s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
			n++
			if n < 4 {
				return lease.ErrUnavailable
			}
			return call(ctx)
		}
		var rec eventRecorder
		job := lease.Job{Name: "x", TTL: ttl, Events: rec.add}
		nothing := func(context.Context, lease.Grant) error { return nil }
		if err := lease.Run(bg, s, job, nothing); err != nil {
			t.Error(err)
		}
		assertFree(t, s, "x")
		if e, _ := rec.first(t, lease.HoldReleased); e.Err != nil {
			t.Errorf("released: %v", e.Err)
		}

		s.onRelease = func(context.Context, func(context.Context) error) error { return lease.ErrUnavailable }
		rec = eventRecorder{}
		start := time.Now()
		if err := lease.Run(bg, s, job, nothing); err != nil {
			t.Error(err)
		}
		if d := time.Since(start); d > 5*time.Second {
			t.Errorf("tried for %v", d)
		}
		if e, _ := rec.first(t, lease.HoldExpiring); !errors.Is(e.Err, lease.ErrUnavailable) {
			t.Errorf("released: %v, want ErrUnavailable", e.Err)
		}
	})
}

// Renewals stop when the job returns or panics.
// This is case 20 of test/cases.md.
func TestRun_RenewingStops(t *testing.T) {
	for _, c := range []struct {
		name string
		ends func()
	}{
		{"return", func() {}},
		{"panic", func() { panic("boom") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				func() {
					defer func() {
						if r := recover(); (r != nil) != (c.name == "panic") || (r != nil && r != "boom") {
							t.Errorf("recovered %v", r)
						}
						assertFree(t, s, "x") // released before the panic reaches the caller
					}()
					_ = lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(context.Context, lease.Grant) error {
						time.Sleep(4 * time.Second)
						c.ends()
						return nil
					})
				}()
				renewals := s.callCount("renew")
				if renewals == 0 {
					t.Error("never renewed")
				}
				time.Sleep(time.Hour)
				if n := s.callCount("renew"); n != renewals {
					t.Errorf("%d renewals after the end", n-renewals)
				}
			})
		})
	}
}

func TestRun_JobThatEndsItsGoroutine(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(context.Context, lease.Grant) error {
				runtime.Goexit()
				return nil
			})
		}()
		<-done
		synctest.Wait()
		assertFree(t, s, "x")
	})
}
