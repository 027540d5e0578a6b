package lease_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// hourlyReplicas is a set of replicas that run the job "x" every hour.
type hourlyReplicas struct {
	t        *testing.T
	store    *faultyStore
	start    time.Time
	replicas sync.WaitGroup

	mu           sync.Mutex
	runs         map[int]int // the number of runs, keyed by the hour of the slot
	onTimeRuns   int         // runs that began within a minute after their slot, by the true clock
	skippedHours []int       // the hours of the slots reported as skipped
}

func newHourlyReplicas(t *testing.T, s *faultyStore) *hourlyReplicas {
	return &hourlyReplicas{t: t, store: s, start: time.Now(), runs: map[int]int{}}
}

// startReplica starts a replica that runs for the duration d. Its clock is wrong by offset().
func (h *hourlyReplicas) startReplica(d time.Duration, offset func() time.Duration) {
	job := lease.WithWallClock(lease.Job{Name: "x", Events: func(e lease.HoldEvent) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if e.Kind == lease.HoldSkipped {
			h.skippedHours = append(h.skippedHours, int(e.Slot.Sub(h.start).Hours()))
		}
	}}, func() time.Time { return time.Now().Add(offset()) })
	h.replicas.Go(func() {
		ctx, cancel := context.WithTimeout(bg, d)
		defer cancel()
		err := lease.RunSchedule(ctx, h.store.otherProcess(), job, lease.Every(time.Hour), func(_ context.Context, slot time.Time, _ lease.Grant) error {
			h.mu.Lock()
			defer h.mu.Unlock()
			hour := int(slot.Sub(h.start).Hours())
			h.runs[hour]++
			if h.runs[hour] > 1 {
				h.t.Errorf("slot %d ran twice", hour)
			}
			if late := time.Since(slot); late >= 0 && late < time.Minute {
				h.onTimeRuns++
			}
			return nil
		})
		if err != nil || ctx.Err() == nil {
			h.t.Errorf("the schedule ended early with %v", err)
		}
	})
}

func fixedClockOffset(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

func TestRunSchedule_OneWrongClockStopsNoOtherReplica(t *testing.T) {
	const year, total = 365 * day, 48*time.Hour + 30*time.Minute
	for name, c := range map[string]struct {
		offset, lasts time.Duration
		onTime        int
		reported      int // a slot that must be reported as skipped; 0 for none
	}{
		"9 hours ahead for a moment": {9 * time.Hour, time.Minute, 47, 11}, // slot 11 runs early, not when due
		"a year ahead for a moment":  {year, time.Minute, 48, 0},
		"a year ahead all the time":  {year, 46 * time.Hour, 48, 0},
		"9 hours behind":             {-9 * time.Hour, 46 * time.Hour, 48, 0},
		"a year behind":              {-year, 46 * time.Hour, 48, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				h := newHourlyReplicas(t, s)
				h.startReplica(total, fixedClockOffset(0))
				h.startReplica(total, fixedClockOffset(0))
				time.Sleep(150 * time.Minute)
				h.startReplica(c.lasts, fixedClockOffset(c.offset))
				h.replicas.Wait()
				if h.onTimeRuns != c.onTime || (c.reported != 0 && !slices.Contains(h.skippedHours, c.reported)) {
					t.Errorf("%d runs on time, want %d; reported as skipped: %v", h.onTimeRuns, c.onTime, h.skippedHours)
				}
			})
		})
	}
}

func TestRunSchedule_ContinuesWhenItsOwnClockIsCorrected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		h := newHourlyReplicas(t, s)
		h.startReplica(12*time.Hour+time.Minute, func() time.Duration {
			if d := time.Since(h.start); d > 150*time.Minute && d < 155*time.Minute {
				return 365 * day
			}
			return 0
		})
		h.replicas.Wait()
		if h.onTimeRuns < 11 {
			t.Errorf("%d of 12 runs on time: %v", h.onTimeRuns, h.runs)
		}
	})
}

func TestRunSchedule_ReportsMissedSlotsOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		h := newHourlyReplicas(t, s)
		for range 2 {
			for range 3 {
				h.startReplica(150*time.Minute, fixedClockOffset(0))
			}
			time.Sleep(6*time.Hour + time.Minute)
		}
		h.replicas.Wait()
		if !slices.Equal(h.skippedHours, []int{3}) || len(h.runs) != 5 {
			t.Errorf("runs %v, skipped from %v; want 1, 2, 6, 7, 8 and one report from 3", h.runs, h.skippedHours)
		}
	})
}

// The record of slots that an older release wrote has only the latest slot. If that slot is in the future, it blocks
// all earlier slots.
func TestOnce_FutureMarkOfAnOlderRelease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		g := acquireAsOtherOwner(t, s, time.Minute)
		if err := errors.Join(s.Store.Put(bg, g, []byte("raftlease-once/1 2001-01-01T00:00:00Z")), s.Store.Release(bg, g)); err != nil {
			t.Fatal(err)
		}
		ran, err := lease.Once(bg, s, lease.Job{Name: "x"}, time.Now(), failIfCalled(t))
		if ran || !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), "clear the lease's data") {
			t.Errorf("%v, %v; want ErrInvalid with advice", ran, err)
		}
		h := newHourlyReplicas(t, s)
		h.startReplica(150*time.Minute, fixedClockOffset(0))
		h.replicas.Wait()
		if !slices.Equal(h.skippedHours, []int{1, 2}) {
			t.Errorf("reported as skipped: %v, want 1 and 2", h.skippedHours)
		}
	})
}

// runNightly runs a replica of a nightly job with Job.UntilSuccess for the duration d.
func runNightly(t *testing.T, s lease.Store, d time.Duration, events func(lease.HoldEvent), f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(bg, d)
	defer cancel()
	err := lease.RunSchedule(ctx, s, lease.Job{Name: "x", UntilSuccess: true, Events: events}, lease.Daily(3, 0, time.UTC),
		func(ctx context.Context, _ time.Time, _ lease.Grant) error { return f(ctx) })
	if err != nil {
		t.Error(err)
	}
}

func TestRunSchedule_UntilSuccess(t *testing.T) {
	const midRun = 3*time.Hour + time.Minute
	blocks := func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}
	for name, first := range map[string]func(*testing.T, *faultyStore){
		"a deployment replaces the only replica during the first run": func(t *testing.T, s *faultyStore) {
			var e eventRecorder
			runNightly(t, s, midRun, e.add, blocks)
			if got, _ := e.first(t, lease.HoldInterrupted); got.Slot.UTC().Hour() != 3 {
				t.Errorf("interrupted slot %v", got.Slot)
			}
		},
		"the holder crashes": func(t *testing.T, s *faultyStore) {
			dying := s.otherProcess()
			time.AfterFunc(midRun, dying.disconnect)
			go runNightly(t, dying, 4*time.Hour, nil, blocks)
			time.Sleep(midRun - time.Second)
		},
		"one replica always fails": func(t *testing.T, s *faultyStore) {
			go runNightly(t, s.otherProcess(), 10*time.Hour, nil, func(context.Context) error { return errInjected })
			time.Sleep(midRun)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				first(t, s)
				var successes atomic.Int32
				var replicas sync.WaitGroup
				for range 2 {
					replicas.Go(func() {
						runNightly(t, s.otherProcess(), 12*time.Hour, nil, func(context.Context) error {
							time.Sleep(time.Minute)
							successes.Add(1)
							return nil
						})
					})
				}
				replicas.Wait()
				if successes.Load() != 1 {
					t.Errorf("%d successful runs, want 1", successes.Load())
				}
			})
		})
	}
}

func TestRunSchedule_UntilSuccessBacksOffAndMovesOn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var e eventRecorder
		began, failures, successes := time.Now(), 0, 0
		runNightly(t, s, 2*day, e.add, func(context.Context) error {
			if time.Since(began) < day+3*time.Hour {
				failures++
				return errInjected
			}
			successes++
			return nil
		})
		skipped, _ := e.first(t, lease.HoldSkipped)
		if failures < 280 || failures > 300 || successes != 1 || skipped.Slot.Sub(began) != 3*time.Hour {
			t.Errorf("%d failures, %d successes, skipped %v; want a run every 5 minutes, then the second night", failures, successes, skipped.Slot)
		}
	})
}

// A replica that acquires the lease after another replica's successful run records no outcome. Otherwise the history
// would show a second run.
func TestOnce_UntilSuccessRecordsOnlyRuns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		store := outcomeRecorder{s, make(chan lease.Outcome, 10)}
		var calls atomic.Int32
		var hosts sync.WaitGroup
		for range 3 {
			hosts.Go(func() {
				_, _ = lease.Once(bg, store, lease.Job{Name: "x", UntilSuccess: true}, noon, func(context.Context, lease.Grant) error {
					time.Sleep(time.Minute)
					if calls.Add(1) == 1 {
						return errInjected
					}
					return nil
				})
			})
		}
		hosts.Wait()
		got := []lease.Outcome{<-store.outcomes, <-store.outcomes, <-store.outcomes}
		if want := []lease.Outcome{lease.OutcomeFailed, lease.OutcomeSucceeded, ""}; !slices.Equal(got, want) {
			t.Errorf("outcomes %q, want %q", got, want)
		}
	})
}
