package jobs_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func failUpload(context.Context, *jobs.Run) error { return errors.New("the upload broke off") }

// stuckHook is a hook whose first call waits for a server that does not answer.
type stuckHook struct {
	called atomic.Bool
	answer chan struct{}
}

func (h *stuckHook) report(string, string, jobs.Result, error) {
	if !h.called.Swap(true) {
		<-h.answer
	}
}

const hookIsLate = "a hook of OnResult has not returned"

func TestOnResult_AHookThatHoldsUpItsJobIsLoggedOnce(t *testing.T) {
	for name, register := range map[string]func(*jobs.Runner){
		"the next time": func(r *jobs.Runner) { r.Cron("sync", "*/10 * * * *", workFor(0), jobs.Options{Timeout: time.Minute}) },
		"an attempt":    func(r *jobs.Runner) { r.Cron("sync", "10 0 * * *", failUpload, jobs.Options{Attempts: 2}) },
		"a loop":        func(r *jobs.Runner) { r.Loop("sync", failUpload) },
		"a shard":       func(r *jobs.Runner) { r.Shards("sync", 1, failUpload) },
		"start-up":      func(r *jobs.Runner) { r.Startup("sync", "v1", workFor(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				hook := &stuckHook{answer: make(chan struct{})}
				defer close(hook.answer)
				s.startReplicas(3, func(r *jobs.Runner, _ string) {
					register(r)
					r.OnResult(hook.report)
				})
				time.Sleep(25 * time.Minute)
				s.wantLogLines(1, hookIsLate)
				s.wantLog("job=sync", "(*stuckHook).report")
			})
		})
	}
}

// During a pause, only what an operator requests can be late.
func TestOnResult_AHookOfAPausedJobIsLoggedWhenARequestWaits(t *testing.T) {
	midnight := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, request := range map[string]func(context.Context, jobs.Store) error{
		"trigger": func(ctx context.Context, store jobs.Store) error { return jobs.Trigger(ctx, store, "sync") },
		"backfill": func(ctx context.Context, store jobs.Store) error {
			_, err := jobs.RerunRange(ctx, store, "sync", midnight.Add(-time.Hour), midnight)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				hook := &stuckHook{answer: make(chan struct{})}
				defer close(hook.answer)
				s.startReplicas(1, func(r *jobs.Runner, _ string) {
					r.Cron("sync", "*/10 * * * *", workFor(0), jobs.Options{EveryTime: true, CatchUp: day})
					r.OnResult(hook.report)
				})
				sleepUntil(15 * time.Minute)
				s.must(jobs.Pause(t.Context(), s.store, "sync", 0))
				sleepUntil(30 * time.Minute)
				s.wantNoWarnings()
				s.must(request(t.Context(), s.store))
				time.Sleep(3 * time.Minute)
				s.wantLogLines(1, hookIsLate)
			})
		})
	}
}

func TestOnResult_ASlowHookThatDelaysNoRunIsNotLogged(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			r.Cron("export", "0 2 * * *", s.recordScheduledTime, jobs.Options{Jitter: time.Hour})
			r.OnResult(func(string, string, jobs.Result, error) { time.Sleep(5 * time.Minute) })
		})
		time.Sleep(2 * day)
		s.wantEvents("02:00", "02:00")
		s.wantNoWarnings()
	})
}

func TestOnResult_AHookThatIsAlwaysSlowDoesNotFloodTheLog(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Shards("sync", 4, failUpload, jobs.Options{Backoff: 10 * time.Minute})
			r.OnResult(func(string, string, jobs.Result, error) { time.Sleep(70 * time.Second) })
		})
		time.Sleep(time.Hour)
		s.wantLogLines(1, hookIsLate)
	})
}

func TestOnResult_APanicEndsNeitherTheJobNorTheOtherHooks(t *testing.T) {
	for want, hook := range map[string]func(string, string, jobs.Result, error){
		"nil pointer dereference": func(_, _ string, _ jobs.Result, err error) { _ = err.Error() },
		"called runtime.Goexit":   func(string, string, jobs.Result, error) { runtime.Goexit() },
	} {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(3, func(r *jobs.Runner, _ string) {
				r.Cron("sync", "*/10 * * * *", workFor(0))
				r.OnResult(hook)
				r.OnResult(func(_, _ string, result jobs.Result, _ error) { s.recordEvent("%s", result.Outcome) })
			})
			time.Sleep(25 * time.Minute)
			s.wantEvents("succeeded", "succeeded")
			s.wantStatus("sync", "idle {2 0 0 0 0}")
			s.wantLogLines(2, "a hook of OnResult has panicked")
			s.wantLog(want, "hook_test.go")
		})
	}
}

// A hook can delete what a failed attempt has left, and a dashboard that keeps the last report ends with the success.
func TestOnResult_EndsBeforeTheNextAttemptOnAnyReplica(t *testing.T) {
	for _, cleanup := range []time.Duration{20 * time.Second, 3 * time.Minute} {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(3, func(r *jobs.Runner, _ string) {
				r.Cron("export", "10 0 * * *", func(ctx context.Context, run *jobs.Run) error {
					s.recordEvent("attempt %d", run.Attempt)
					if run.Attempt < 3 {
						return failUpload(ctx, run)
					}
					return nil
				}, jobs.Options{Attempts: 3})
				r.OnResult(func(_, _ string, result jobs.Result, err error) {
					if err != nil {
						time.Sleep(cleanup)
					}
					s.recordEvent("%s", result.Outcome)
				})
			})
			time.Sleep(20 * time.Minute)
			s.wantEvents("attempt 1", "failed", "attempt 2", "failed", "attempt 3", "succeeded")
		})
	}
}

// Otherwise the process would exit without the report.
func TestOnResult_RunWaitsForTheHook(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Cron("export", "10 0 * * *", workFor(0))
			r.OnResult(func(string, string, jobs.Result, error) {
				time.Sleep(90 * time.Second)
				s.recordEvent("reported")
			})
		})
		sleepUntil(10*time.Minute + 5*time.Second)
		s.stopAll()
		s.wantEvents("reported")
	})
}

// The replica that records a crash keeps the lease for its own run, so the hook cannot wait for the release.
func TestOnResult_ReportsACrashBeforeTheNextRunEnds(t *testing.T) {
	for _, kind := range []string{jobs.KindCron, jobs.KindLoop} {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(2, func(r *jobs.Runner, _ string) {
				registerByKind[kind](r, runUntilCanceled)
				r.OnResult(func(_, _ string, result jobs.Result, _ error) {
					if result.Outcome == "crashed" {
						s.recordEvent("%s", kind)
					}
				})
			})
			time.Sleep(5 * time.Minute)
			s.holder("job").kill()
			time.Sleep(2 * time.Minute)
			s.wantEvents(kind)
		})
	}
}

// Unlike a hook, a handler of Options.Events does not keep the job's lease.
func TestEvents_AHandlerThatHangsStopsOnlyItsReplica(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		answer := make(chan struct{})
		defer close(answer)
		for _, events := range []func(lease.HoldEvent){func(lease.HoldEvent) { <-answer }, nil} {
			s.startReplicas(1, func(r *jobs.Runner, replica string) {
				r.Cron("sync", "*/10 * * * *", func(context.Context, *jobs.Run) error {
					s.recordEvent("%s", replica)
					return nil
				}, jobs.Options{Events: events})
			})
			time.Sleep(22 * time.Minute)
		}
		s.wantEvents("r0", "r1", "r1", "r1")
	})
}
