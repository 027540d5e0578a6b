package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func noJobs(*jobs.Runner, string) {}

func TestSet_AddsAndReplacesJobsWhileTheRunnerRuns(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReplicas(1, noJobs)
		r := s.replicas[0].runner
		version := func(v string) func(context.Context, *jobs.Run) error {
			return func(ctx context.Context, run *jobs.Run) error {
				s.recordEvent("%s %s", run.Name, v)
				return workFor(10*time.Minute)(ctx, run)
			}
		}
		s.must(r.SetCron("tenant/a", "@hourly", version("v1")))
		sleepUntil(65 * time.Minute)
		s.must(r.SetCron("tenant/a", "30 * * * *", version("v2")))
		s.must(r.SetLoop("other", version("v1")))
		time.Sleep(time.Minute)
		s.must(r.SetShards("other", 1, version("v2")))
		sleepUntil(75 * time.Minute)
		s.must(jobs.Pause(t.Context(), s.store, "other", 0)) // reaches the runner only if its watch has widened
		sleepUntil(130 * time.Minute)
		s.wantEvents("tenant/a v1", "other v1", "other v2", "tenant/a v2")
		s.wantStatus("tenant/a", "idle {2 0 0 0 0}")
	})
}

func TestSet_ReturnsErrorsAndChangesNothing(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Startup("migrate", "v1", workFor(0))
			r.Cron("hourly", "@hourly", s.recordScheduledTime)
		})
		r := s.replicas[0].runner
		for i, err := range []error{
			r.SetCron("hourly", "", fail), r.SetShards("hourly", 0, fail), r.SetLoop("hourly", fail, jobs.Options{Jitter: 1}),
			r.SetLoop("migrate", fail), r.Remove(t.Context(), "migrate"), r.Remove(t.Context(), ""),
		} {
			if !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("call %d: %v", i, err)
			}
		}
		time.Sleep(time.Hour)
		s.wantEvents("01:00")
		s.stopAll()
		if err := r.SetLoop("late", fail); !errors.Is(err, lease.ErrClosed) {
			t.Errorf("after the shutdown: %v", err)
		}
	})
}

type watchCounter struct {
	jobs.Store
	watcher lease.Watcher
	open    *atomic.Int64
}

func (w watchCounter) Watch(ctx context.Context, prefix string, after uint64, f func(lease.Event) error) error {
	w.open.Add(1)
	defer w.open.Add(-1)
	return w.watcher.Watch(ctx, prefix, after, f)
}

func TestSet_KeepsOneWatch(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		store := watchCounter{s.store, s.store, new(atomic.Int64)}
		r := jobs.New(store, jobs.Config{})
		defer runInBackground(r)()
		for i := range 50 {
			s.must(r.SetCron(fmt.Sprint(i%7, "/", i), "@daily", fail))
			s.must(r.SetShards(fmt.Sprint(i%7, "/shards/", i), 2, runUntilCanceled))
			time.Sleep(time.Second)
			if n := store.open.Load(); n != 1 {
				t.Fatalf("%d watches for %d jobs", n, 2*(i+1))
			}
		}
		time.Sleep(time.Minute)
		for i := range 50 {
			s.wantStatus(fmt.Sprint(i%7, "/shards/", i), "running {0 0 0 0 0}")
		}
	})
}

func TestRemove_HidesAJobAndDeletesItLater(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			s.must(r.SetCron("a", "*/5 * * * *", s.recordScheduledTime))
			s.must(r.SetShards("b", 2, func(ctx context.Context, run *jobs.Run) error {
				s.must(run.Checkpoint(ctx, []byte("row 17")))
				return runUntilCanceled(ctx, run)
			}))
		})
		for _, replica := range s.replicas { // the second replica learns of the removal five minutes later
			time.Sleep(5 * time.Minute)
			s.must(replica.runner.Remove(t.Context(), "a"))
			s.must(replica.runner.Remove(t.Context(), "b"))
			if all, err := jobs.List(t.Context(), s.store, ""); err != nil || len(all) > 0 {
				t.Errorf("List: %+v, %v", all, err)
			}
		}
		time.Sleep(90 * time.Minute)
		s.wantEvents("00:05", "00:10")
		if left, err := s.store.List(t.Context(), ""); err != nil || len(left) > 0 {
			t.Errorf("left: %v, %v", left, err)
		}
	})
}

func TestRemove_IsUndoneByAReplicaThatKeepsOrAddsTheJob(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) { r.Cron("hourly", "@hourly", s.recordScheduledTime) })
		s.must(s.replicas[0].runner.Remove(t.Context(), "hourly"))
		sleepUntil(150 * time.Minute)
		s.wantStatus("hourly", "idle {2 0 0 0 0}")
		s.must(s.replicas[1].runner.Remove(t.Context(), "hourly"))
		sleepUntil(190 * time.Minute)
		s.must(s.replicas[0].runner.SetCron("hourly", "@hourly", s.recordScheduledTime))
		sleepUntil(250 * time.Minute)
		s.wantEvents("01:00", "02:00", "04:00")
		s.wantStatus("hourly", "idle {3 0 0 0 1}")
	})
}

func TestMaxRuns_StartsTheOldestFirst(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.config.MaxRuns = 2
		var running atomic.Int64
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			for minute := 6; minute > 0; minute-- {
				r.Cron(fmt.Sprint("job/", minute), fmt.Sprint(minute, " * * * *"), func(ctx context.Context, run *jobs.Run) error {
					defer running.Add(-1)
					if n := running.Add(1); n > 2 {
						t.Errorf("%d runs at once", n)
					}
					s.must(s.recordScheduledTime(ctx, run))
					return workFor(10*time.Minute)(ctx, run)
				})
			}
		})
		time.Sleep(50 * time.Minute)
		s.wantEvents("00:01", "00:02", "00:03", "00:04", "00:05", "00:06")
	})
}

func TestJitter_DelaysAJobEquallyOnAllReplicas(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		delays := map[string]time.Duration{"a": 162_250 * time.Millisecond, "b": 1_887_946 * time.Millisecond} // the same in every release
		s.startReplicas(3, func(r *jobs.Runner, _ string) {
			for name, want := range delays {
				r.Cron(name, "@hourly", func(ctx context.Context, run *jobs.Run) error {
					if late := time.Since(run.ScheduledAt); late < want || late > want+time.Second || run.ScheduledAt.Minute() != 0 {
						t.Errorf("%s runs %v after %v", name, late, run.ScheduledAt)
					}
					return nil
				}, jobs.Options{Jitter: time.Hour, CatchUp: time.Second})
			}
		})
		sleepUntil(6*time.Hour + time.Minute)
		for name, delay := range delays {
			first := time.Now().Truncate(time.Hour).Add(delay)
			want := []time.Time{first, first.Add(time.Hour), first.Add(2 * time.Hour)}
			if status := s.wantStatus(name, "idle {5 0 0 0 0}"); !slices.EqualFunc(status.Upcoming, want, time.Time.Equal) {
				t.Errorf("%s: upcoming %v, want %v", name, status.Upcoming, want)
			}
		}
	})
}

func TestUse_WrapsEveryKindOfJob(t *testing.T) {
	for kind, register := range registerByKind {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				for _, layer := range []string{"outer", "inner"} {
					r.Use(func(ctx context.Context, run *jobs.Run, next func(context.Context, *jobs.Run) error) error {
						s.recordEvent("%s %s %s", layer, run.Name, run.Kind)
						return next(ctx, run)
					})
				}
				register(r, runUntilCanceled)
			})
			time.Sleep(time.Minute)
			s.wantEvents("outer job "+kind, "inner job "+kind)
		})
	}
}

// losesResponses executes every second put but reports an unknown outcome.
type losesResponses struct {
	jobs.Store
	puts *atomic.Int64
}

func (s losesResponses) Put(ctx context.Context, g lease.Grant, data []byte) error {
	err := s.Store.Put(ctx, g, data)
	if s.puts.Add(1)%2 == 0 {
		return lease.ErrUnknownOutcome
	}
	return err
}

func TestOnResult_ReceivesEachOutcomeOnce(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		release := func(r *jobs.Runner, _ string) {
			r.OnResult(func(name, kind string, result jobs.Result, err error) {
				s.recordEvent("%s %s %s %s %t", name, kind, result.ScheduledAt.Format("15"), result.Outcome, err != nil)
			})
			r.Cron("job", "@hourly", workFor(time.Minute))
		}
		s.startReplicas(1, release)
		time.Sleep(time.Hour)
		s.replicas[0].kill()
		sleepUntil(210 * time.Minute)
		s.wrap = func(store jobs.Store) jobs.Store { return losesResponses{store, new(atomic.Int64)} }
		s.startReplicas(3, release)
		sleepUntil(310 * time.Minute)
		s.wantEvents("job cron 01 crashed true", "job cron 02 skipped true",
			"job cron 03 succeeded false", "job cron 04 succeeded false", "job cron 05 succeeded false")
	})
}

func TestRun_BuiltByATestKeepsItsCheckpoint(t *testing.T) {
	run := &jobs.Run{Attempt: 1}
	if err := run.Checkpoint(t.Context(), []byte("row 17")); err != nil || string(run.LastCheckpoint()) != "row 17" {
		t.Errorf("%q, %v", run.LastCheckpoint(), err)
	}
}

// deniesWideWatches is a store whose access rules allow only watches on the leases of one job.
type deniesWideWatches struct{ *memstore.Store }

func (s deniesWideWatches) Watch(ctx context.Context, prefix string, after uint64, f func(lease.Event) error) error {
	if prefix == "" {
		return &lease.DeniedError{}
	}
	return s.Store.Watch(ctx, prefix, after, f)
}

func TestShards_RunIfTheRunnersWatchIsDenied(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		r := jobs.New(deniesWideWatches{s.store}, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		r.Shards("mail", 2, runUntilCanceled)
		r.Cron("nightly", "@daily", fail)
		defer runInBackground(r)()
		time.Sleep(time.Minute)
		s.wantStatus("mail", "running {0 0 0 0 0}")
	})
}

// A request handler can register jobs, although its framework reuses the memory of its strings afterwards.
func TestRunner_KeepsNoMemoryOfTheCaller(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var request borrow.Buffer
		r := jobs.New(s.store, jobs.Config{Replica: request.String("r0"), URL: request.String("http://r0")})
		r.Startup(request.String("migrate"), request.String("v7"), workFor(0))
		s.must(r.SetCron(request.String("report"), request.String("@hourly"), s.recordScheduledTime))
		s.must(r.SetLoop(request.String("poller"), runUntilCanceled))
		request.Reuse()
		defer runInBackground(r)()
		sleepUntil(90 * time.Minute)

		s.wantEvents("01:00")
		url, err := jobs.HolderURL(t.Context(), s.store, "poller")
		s.must(err)
		got := []string{s.status("poller").Current.Replica, url, s.status("migrate").LastSuccess.Version, s.status("report").Schedule}
		if want := []string{"r0", "http://r0", "v7", "@hourly"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
