package lease_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// acquireAsOtherOwner acquires the lease x for another owner with a TTL of d.
func acquireAsOtherOwner(t testing.TB, s *faultyStore, d time.Duration) lease.Grant {
	t.Helper()
	g, err := s.Store.Acquire(bg, "x", "other", d)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestRun_WaitsUntilTheNameIsFree(t *testing.T) {
	for _, c := range []struct {
		name string
		poll bool
		late time.Duration // the maximum delay between the release and the start of the job
	}{
		{"a store that can wait", false, 0},
		{"a store that is polled", true, ttl/3*5/4 + 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				var store lease.Store = s
				if c.poll {
					store = polledStore{s}
				}
				g := acquireAsOtherOwner(t, s, time.Hour)
				var freed time.Time
				time.AfterFunc(10*time.Minute, func() {
					freed = time.Now()
					if err := s.Store.Release(bg, g); err != nil {
						t.Error(err)
					}
				})
				var rec eventRecorder
				err := lease.Run(bg, store, lease.Job{Name: "x", TTL: ttl, Events: rec.add}, func(context.Context, lease.Grant) error {
					if d := time.Since(freed); d > c.late {
						t.Errorf("began %v after the release", d)
					}
					return nil
				})
				if err != nil {
					t.Error(err)
				}
				if !c.poll {
					return
				}
				assertEventKinds(t, &rec, lease.HoldWaiting, lease.HoldAcquired, lease.HoldReleased)
				if e, _ := rec.first(t, lease.HoldWaiting); !errors.Is(e.Err, lease.ErrHeld) {
					t.Errorf("waiting because %v", e.Err)
				}
				if n := len(rec.all); n > 10 {
					t.Errorf("%d events, want one for all the waiting", n)
				}
				if n := s.callCount("acquire"); n > 200 {
					t.Errorf("%d acquires in 10 minutes", n)
				}
			})
		})
	}
}

// Polling uses the holder's remaining time, so the job starts soon after the other grant expires.
func TestRun_PollsWhenTheHolderExpires(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		start := time.Now()
		acquireAsOtherOwner(t, s, 2*time.Second)
		err := lease.Run(bg, polledStore{s}, lease.Job{Name: "x", TTL: time.Minute}, func(context.Context, lease.Grant) error {
			if d := time.Since(start); d > 3*time.Second {
				t.Errorf("began after %v, although the other owner's TTL is 2s", d)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestRun_NoWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		acquireAsOtherOwner(t, s, time.Hour)
		start := time.Now()
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl, NoWait: true}, failIfCalled(t))
		var h *lease.HeldError
		if !errors.As(err, &h) || h.Owner != "other" {
			t.Errorf("%v, want the refusal", err)
		}
		if time.Since(start) != 0 {
			t.Errorf("took %v", time.Since(start))
		}
	})
}

func failIfCalled(t testing.TB) func(context.Context, lease.Grant) error {
	return func(context.Context, lease.Grant) error {
		t.Error("the job began")
		return nil
	}
}

// Job.MaxWait limits only the wait for the lease, not the time for which the job runs.
// This is case 15 of test/cases.md.
func TestRun_MaxWaitDoesNotBoundTheHold(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl, MaxWait: time.Second}, func(ctx context.Context, g lease.Grant) error {
			if _, bounded := ctx.Deadline(); bounded {
				t.Error("the job's context has the deadline of the acquire")
			}
			time.Sleep(5 * time.Minute)
			return errors.Join(ctx.Err(), g.Check())
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// When MaxWait has passed, the error names the holder or reports that the store was unavailable.
func TestRun_MaxWaitExpires(t *testing.T) {
	for _, poll := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			var store lease.Store = s
			if poll {
				store = polledStore{s}
			}
			acquireAsOtherOwner(t, s, time.Hour)
			start := time.Now()
			err := lease.Run(bg, store, lease.Job{Name: "x", TTL: ttl, MaxWait: time.Minute}, failIfCalled(t))
			if !errors.Is(err, lease.ErrHeld) {
				t.Errorf("%v, want ErrHeld", err)
			}
			if d := time.Since(start); d != time.Minute {
				t.Errorf("waited %v", d)
			}

			s.configure(func() { s.onAcquire = failCall })
			err = lease.Run(bg, store, lease.Job{Name: "x", TTL: ttl, MaxWait: time.Minute}, failIfCalled(t))
			if !errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrHeld) {
				t.Errorf("%v, want ErrUnavailable", err)
			}
			if n := s.callCount("acquire") + s.callCount("wait"); n > 150 {
				t.Errorf("%d calls in two minutes", n)
			}
		})
	}
}

// A canceled waiter is not granted the lease, and returns the cause of the cancellation.
// This is case 19 of test/cases.md.
func TestRun_WaiterGivesUp(t *testing.T) {
	for _, poll := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			var store lease.Store = s
			if poll {
				store = polledStore{s}
			}
			g := acquireAsOtherOwner(t, s, time.Hour)
			why := errors.New("shutting down")
			ctx, cancel := context.WithCancelCause(bg)
			time.AfterFunc(time.Minute, func() { cancel(why) })
			err := lease.Run(ctx, store, lease.Job{Name: "x", TTL: ttl}, failIfCalled(t))
			if !errors.Is(err, why) || errors.Is(err, lease.ErrHeld) {
				t.Errorf("%v, want %v", err, why)
			}
			if err := s.Store.Release(bg, g); err != nil {
				t.Error(err)
			}
			assertFree(t, s, "x")
		})
	}
}

// Canceling an acquire while its outcome is unknown leaves no lease behind.
// This is case 16 of test/cases.md.
func TestRun_CancelledDuringAnAcquire(t *testing.T) {
	for _, poll := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			var store lease.Store = s
			if poll {
				store = polledStore{s}
			}
			ctx, cancel := context.WithCancel(bg)
			s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				if _, err := call(ctx); err != nil {
					t.Error(err)
				}
				s.clearFaults()
				cancel()
				return lease.Grant{}, errors.Join(lease.ErrUnknownOutcome, context.Canceled)
			}
			err := lease.Run(ctx, store, lease.Job{Name: "x", TTL: ttl}, failIfCalled(t))
			if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
			assertFree(t, s, "x")
		})
	}
}

// The job does not start if ctx is canceled at the moment of the grant.
func TestRun_CancelledWhenGranted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			g, err := call(ctx)
			cancel()
			return g, err
		}
		if err := lease.Run(ctx, s, lease.Job{Name: "x", TTL: ttl}, failIfCalled(t)); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		assertFree(t, s, "x")
	})
}

func TestRun_ContextAlreadyCanceled(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		cancel()
		for _, disabled := range []bool{false, true} {
			err := lease.Run(ctx, s, lease.Job{Name: "x", Disabled: disabled}, failIfCalled(t))
			if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}
		if err := lease.RunLoop(ctx, s, lease.Job{Name: "x"}, failIfCalled(t)); err != nil {
			t.Errorf("loop: %v, want nil", err)
		}
		assertFree(t, s, "x")
	})
}

// Run does not retry an error that is permanent, such as a TTL that the store rejects.
func TestRun_StoreRefusesTheTTL(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: 100 * time.Millisecond}, failIfCalled(t))
		if !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("%v, want ErrInvalid", err)
		}
		s.Close()
		err = lease.Run(bg, s, lease.Job{Name: "x"}, failIfCalled(t))
		if !errors.Is(err, lease.ErrClosed) {
			t.Errorf("%v, want ErrClosed", err)
		}
	})
}

// The database is down, and then comes up without its table.
func TestRun_ReportsEachCauseOfAWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		began := time.Now()
		s.onAcquire = func(context.Context, func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			if time.Since(began) < 10*time.Second {
				return lease.Grant{}, fmt.Errorf("%w: refused", lease.ErrUnavailable)
			}
			return lease.Grant{}, fmt.Errorf("%w: no table", lease.ErrUnavailable)
		}
		var got []string
		job := lease.Job{Name: "x", MaxWait: time.Hour, Logger: slog.New(slog.DiscardHandler), Events: func(e lease.HoldEvent) {
			if e.Kind == lease.HoldWaiting {
				got = append(got, e.Err.Error())
			}
		}}
		if err := lease.Run(bg, s, job, runUntilCanceled); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("got %v, want %v", err, lease.ErrUnavailable)
		}
		if len(got) != 2 || !strings.Contains(got[0], "refused") || !strings.Contains(got[1], "no table") {
			t.Errorf("waited because of %q, want each of the two causes once", got)
		}
	})
}

// unlistableStore fails each List, for one reason in the first minute and for another afterwards.
type unlistableStore struct {
	lease.Store
	lease.Inspector
	since time.Time
}

func (s unlistableStore) List(context.Context, string) ([]lease.Record, error) {
	return nil, fmt.Errorf("%w: table is missing: %t", lease.ErrUnavailable, time.Since(s.since) > time.Minute)
}

func TestSpread_LogsEachCauseOfAnOutage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithTimeout(bg, 10*time.Minute)
		defer cancel()
		var log strings.Builder
		job := lease.Job{Name: "x", Logger: slog.New(slog.NewTextHandler(&log, nil))}
		_ = lease.Spread(ctx, unlistableStore{s, s, time.Now()}, job, lease.Shards{Names: []string{"a"}},
			func(ctx context.Context, _ string, g lease.Grant) error { return runUntilCanceled(ctx, g) })
		if got := log.String(); strings.Count(got, "missing: false") != 1 || strings.Count(got, "missing: true") != 1 {
			t.Errorf("want each of the two causes once, the log is:\n%s", got)
		}
	})
}
