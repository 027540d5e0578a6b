package jobs_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// failAfter returns a job function that fails after d, unless its context ends first.
func failAfter(d time.Duration) func(context.Context, *jobs.Run) error {
	return func(ctx context.Context, run *jobs.Run) error {
		if err := workFor(d)(ctx, run); err != nil {
			return err
		}
		return errors.New("the gateway is down")
	}
}

// wantProblems checks the state and the problems of the job "job".
func (s *service) wantProblems(state string, problems ...string) {
	s.t.Helper()
	if got := s.status("job"); got.State != state || !slices.Equal(got.Problems, problems) {
		s.t.Errorf("at %s the job is %s with the problems %q, want %s with %q", time.Now().Format(time.TimeOnly), got.State, got.Problems, state, problems)
	}
}

// countHealthySamples reads the status of the job "job" n times, 7 s apart, and counts those without a problem.
func (s *service) countHealthySamples(n int) (healthy int) {
	for range n {
		time.Sleep(7 * time.Second)
		if len(s.status("job").Problems) == 0 {
			healthy++
		}
	}
	return healthy
}

var kindsOfJob = map[string]func(*jobs.Runner, func(context.Context, *jobs.Run) error){
	jobs.KindCron:    func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Cron("job", "* * * * *", f) },
	jobs.KindLoop:    func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Loop("job", f) },
	jobs.KindShards:  func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Shards("job", 2, f) },
	jobs.KindStartup: func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Startup("job", "v1", f) },
}

func TestProblems_AJobThatAlwaysFailsIsNeverHealthy(t *testing.T) {
	for kind, register := range kindsOfJob {
		for _, runTime := range []time.Duration{40 * time.Second, 10 * time.Minute} {
			t.Run(kind+"/"+runTime.String(), func(t *testing.T) {
				withService(t, func(t *testing.T, s *service) {
					s.startReplicas(1, func(r *jobs.Runner, _ string) { register(r, failAfter(runTime)) })
					time.Sleep(25 * time.Minute)
					if n := s.countHealthySamples(200); n > 0 {
						t.Errorf("the job has no problem in %d of 200 samples", n)
					}
				})
			})
		}
	}
}

func TestProblems_AJobThatHasRecoveredIsHealthy(t *testing.T) {
	for kind, register := range kindsOfJob {
		t.Run(kind, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				fixedAt := time.Now().Add(5 * time.Minute)
				work := func(ctx context.Context, run *jobs.Run) error {
					switch {
					case time.Now().Before(fixedAt):
						return errors.New("the gateway is down")
					case kind == jobs.KindLoop || kind == jobs.KindShards:
						return runUntilCanceled(ctx, run)
					}
					return workFor(40*time.Second)(ctx, run)
				}
				s.startReplicas(2, func(r *jobs.Runner, _ string) { register(r, work) })
				sleepUntil(11 * time.Minute)
				if kind == jobs.KindLoop { // a deployment does not bring the failure back
					s.holder("job").stop()
				}
				if n := s.countHealthySamples(50); n != 50 {
					t.Errorf("the job has no problem in only %d of 50 samples", n)
				}
			})
		})
	}
}

func TestProblems_NeitherACancelNorAPauseHidesAFailure(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("job", "@hourly", failAfter(time.Minute)) })
		cancelAt := func(d time.Duration) {
			sleepUntil(d + 10*time.Second)
			s.must(jobs.Cancel(t.Context(), s.store, "job"))
			time.Sleep(time.Second)
		}
		cancelAt(time.Hour)
		s.wantProblems(jobs.StateCanceled)
		for hour := range time.Duration(10) { // after the failure at 02:00, and until it has left the history
			cancelAt((3 + hour) * time.Hour)
			s.wantProblems(jobs.StateFailed, jobs.StateFailed)
		}
		s.must(jobs.Pause(t.Context(), s.store, "job", time.Minute))
		s.wantProblems(jobs.StatePaused, jobs.StateFailed)

		_, err := jobs.DismissUnfinished(t.Context(), s.store, "job", time.Time{}, time.Time{})
		s.must(err)
		s.wantProblems(jobs.StatePaused)
		s.must(jobs.Trigger(t.Context(), s.store, "job"))
		sleepUntil(12*time.Hour + 30*time.Minute)
		s.must(jobs.Trigger(t.Context(), s.store, "job"))
		cancelAt(12*time.Hour + 30*time.Minute)
		s.wantProblems(jobs.StateCanceled, jobs.StateFailed)
	})
}

func TestProblems_ARunThatBlocksTheNextIsOverdue(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("job", "@hourly", runUntilCanceled) })
		sleepUntil(2 * time.Hour)
		s.wantProblems(jobs.StateRunning)
		sleepUntil(2*time.Hour + 2*time.Minute)
		s.wantProblems(jobs.StateRunning, jobs.StateOverdue)
	})
}

// A restart is no problem, but it does not end one either.
func TestProblems_ARestartChangesNothing(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(4, func(r *jobs.Runner, _ string) {
			r.Cron("job", "@hourly", failAfter(10*time.Minute), jobs.Options{Restartable: true, Attempts: 1})
		})
		for hour, problems := range [][]string{nil, {jobs.StateFailed}} {
			sleepUntil(time.Duration(1+hour)*time.Hour + time.Minute)
			s.holder("job").stop()
			s.wantProblems(jobs.StateRetrying, problems...)
			time.Sleep(time.Minute)
			s.wantProblems(jobs.StateRunning, problems...)
		}
	})
}

func TestProblems_OnlyRepeatedCrashesOfALoopAreOne(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(3, func(r *jobs.Runner, _ string) { r.Loop("job", runUntilCanceled) })
		for _, problems := range [][]string{nil, {jobs.StateFailed}} {
			time.Sleep(time.Minute)
			s.holder("job").kill()
			time.Sleep(time.Minute)
			s.wantProblems(jobs.StateRunning, problems...)
		}
		time.Sleep(5 * time.Minute)
		s.wantProblems(jobs.StateRunning)
	})
}
