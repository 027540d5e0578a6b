package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// Five attempts with this backoff span four minutes, and the database is down for two.
func TestStartup_TwoFailingVersionsKeepTheirBackoff(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		upAt := time.Now().Add(2 * time.Minute)
		for _, version := range []string{"v8", "v9"} {
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				r.Startup("migrate", version, func(context.Context, *jobs.Run) error {
					time.Sleep(20 * time.Millisecond)
					if time.Now().Before(upAt) {
						s.recordEvent("%s at %s", version, time.Now().Format("04:05.00"))
						return errors.New("the database is down")
					}
					return nil
				}, jobs.Options{Attempts: 5, Backoff: time.Minute})
			})
		}
		time.Sleep(5 * time.Minute)
		if failures := s.takeEvents(); len(failures) > 4 {
			t.Errorf("%d failures, want at most two for each version: %q", len(failures), failures)
		}
		for _, r := range s.replicas {
			if !isReady(r) {
				t.Errorf("%s is not ready", r.name)
			}
		}
	})
}

// A record in a full store has no history from which a version could tell its backoff.
func TestStartup_TwoFailingVersionsBackOffWithAFullQuota(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		q := &quota{limit: 1024, sizes: map[string]int{}}
		s.wrap = func(store jobs.Store) jobs.Store { return quotaStore{store, q} }
		for _, version := range []string{"v8", "v9"} {
			s.startReplicas(2, func(r *jobs.Runner, _ string) {
				r.Startup("migrate", version, func(context.Context, *jobs.Run) error {
					time.Sleep(time.Second)
					return fmt.Errorf("the database is down: %200s", version)
				}, jobs.Options{Backoff: time.Minute})
			})
		}
		time.Sleep(5 * time.Minute)
		if status := s.status("migrate"); len(status.Recent) > 1 || status.Counts.Failed < 8 || status.Counts.Failed > 24 {
			t.Errorf("got %d failures and %d results, want at most one of each replica in a minute, and no history",
				status.Counts.Failed, len(status.Recent))
		}
	})
}

// migration returns a release whose start-up task succeeds if works says so.
func migration(version string, options jobs.Options, works func(*jobs.Run) bool) func(*jobs.Runner, string) {
	return func(r *jobs.Runner, _ string) {
		r.Startup("migrate", version, func(_ context.Context, run *jobs.Run) error {
			time.Sleep(5 * time.Second)
			if !works(run) {
				return errors.New("the table is locked")
			}
			return nil
		}, options)
	}
}

func neverWorks(*jobs.Run) bool  { return false }
func alwaysWorks(*jobs.Run) bool { return true }

func wantReadyWithin(t *testing.T, r *replica, limit time.Duration) {
	t.Helper()
	began := time.Now()
	select {
	case <-r.runner.Ready():
	case <-time.After(2 * time.Hour):
	}
	if took := time.Since(began); took > limit {
		t.Errorf("%s was ready after %v, want at most %v", r.name, took, limit)
	}
}

// v8 fails, and so does v9, which replaces it. The operator removes the cause and deploys v8 again.
func TestStartup_ARollbackToAVersionThatFailedStartsAtOnce(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		options := jobs.Options{Backoff: 10 * time.Minute}
		for i, version := range []string{"v8", "v9"} {
			s.startReplicas(1, migration(version, options, neverWorks))
			time.Sleep(time.Minute)
			s.replicas[i].stop()
		}
		s.startReplicas(1, migration("v8", options, alwaysWorks))
		wantReadyWithin(t, s.replicas[2], 10*time.Second)
	})
}

// The second attempt of v9 removes the cause of the failures of v8, whose replica still waits.
func TestStartup_AVersionGoesOnWhenAnotherHasSucceeded(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		var isRepaired atomic.Bool
		s.startReplicas(1, migration("v8", jobs.Options{Backoff: 10 * time.Minute}, func(*jobs.Run) bool { return isRepaired.Load() }))
		time.Sleep(time.Minute)
		s.startReplicas(1, migration("v9", jobs.Options{}, func(run *jobs.Run) bool {
			isRepaired.Store(run.Attempt > 1)
			return run.Attempt > 1
		}))
		<-s.replicas[1].runner.Ready()
		wantReadyWithin(t, s.replicas[0], 15*time.Second)
	})
}

// v8 has failed on a host whose clock is an hour ahead, and v9 has used up its attempts.
func TestStartup_AFastClockPostponesNoRollback(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		options := jobs.Options{Attempts: 3}
		s.clockSkew = time.Hour
		s.startReplicas(1, migration("v8", options, neverWorks))
		time.Sleep(4500 * time.Millisecond)
		s.replicas[0].stop()
		s.clockSkew = 0
		s.startReplicas(1, migration("v9", options, neverWorks))
		<-s.replicas[1].done
		s.startReplicas(1, migration("v8", options, alwaysWorks))
		wantReadyWithin(t, s.replicas[2], 10*time.Second)
	})
}

// v7 serves, v8 keeps failing, and v9 fails once and is withdrawn.
func TestStartup_IsNotDoneWhileAVersionKeepsFailing(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReplicas(1, migration("v7", jobs.Options{}, alwaysWorks))
		time.Sleep(time.Minute)
		s.startReplicas(1, migration("v8", jobs.Options{Backoff: 15 * time.Minute}, neverWorks))
		time.Sleep(time.Minute)
		s.startReplicas(1, migration("v9", jobs.Options{Backoff: time.Minute}, neverWorks))
		time.Sleep(4500 * time.Millisecond)
		s.replicas[2].stop()
		done := 0
		for range 20 {
			time.Sleep(time.Minute)
			if s.status("migrate").State == "done" {
				done++
			}
		}
		if done > 1 { // a replica may need a poll to go on
			t.Errorf("the task was done in %d of 20 minutes", done)
		}
	})
}

// The failures of v9 push that of v8 out of the history.
func TestStartup_AVersionGoesOnWithoutItsHistory(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		options := jobs.Options{Backoff: 10 * time.Minute}
		s.startReplicas(1, migration("v8", options, neverWorks))
		time.Sleep(time.Minute)
		s.replicas[0].stop()
		s.startReplicas(1, migration("v9", jobs.Options{MaxBackoff: time.Second}, neverWorks))
		time.Sleep(2 * time.Minute)
		s.replicas[1].stop()
		s.startReplicas(1, migration("v8", options, alwaysWorks))
		wantReadyWithin(t, s.replicas[2], 10*time.Second)
	})
}

// A shutdown interrupts v8, and v9 fails before the other replica of v8 has taken its turn.
func TestStartup_ARestartHasNoBackoffBesideAFailingVersion(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		options := jobs.Options{Backoff: 10 * time.Minute, Restartable: true}
		s.startReplicas(2, func(r *jobs.Runner, _ string) { r.Startup("migrate", "v8", workFor(time.Minute), options) })
		time.Sleep(30 * time.Second)
		s.startReplicas(1, migration("v9", options, neverWorks))
		s.replicas[0].stop()
		wantReadyWithin(t, s.replicas[1], 90*time.Second)
	})
}
