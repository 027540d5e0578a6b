package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// remedies end the problem of the first night.
var remedies = map[string]func(*service){
	"next success": func(*service) { sleepUntil(day + reportTime) },
	"rerun": func(s *service) {
		_, err := jobs.Rerun(s.t.Context(), s.store, "report", time.Time{})
		s.must(err)
	},
	"dismissal": func(s *service) {
		_, err := jobs.Dismiss(s.t.Context(), s.store, "report", time.Time{})
		s.must(err)
	},
}

func TestPause_ThatSkipsATimeLeavesAProblem(t *testing.T) {
	for name, remedy := range remedies {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.startNightly(jobs.Options{}, 0)
				s.must(jobs.Pause(t.Context(), s.store, "report", 0))
				sleepUntil(reportTime + 5*time.Minute)
				s.wantReportProblems() // the pause is deliberate
				s.must(jobs.Resume(t.Context(), s.store, "report"))
				sleepUntil(8 * time.Hour)
				s.wantReportProblems(jobs.StateSkipped)
				s.must(jobs.Trigger(t.Context(), s.store, "report"))
				sleepUntil(9 * time.Hour)
				s.wantReportProblems(jobs.StateSkipped)
				s.wantEvents()
				remedy(s)
				time.Sleep(time.Minute)
				s.wantReportProblems()
			})
		})
	}
}

func TestTrigger_HidesNoFailure(t *testing.T) {
	for name, remedy := range remedies {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.startNightly(jobs.Options{}, time.Hour)
				sleepUntil(8 * time.Hour)
				s.must(jobs.Trigger(t.Context(), s.store, "report"))
				sleepUntil(9 * time.Hour)
				s.wantStatus("report", "failed {1 1 0 0 0}")
				s.wantReportProblems(jobs.StateFailed)
				remedy(s)
				time.Sleep(time.Minute)
				s.wantReportProblems()
			})
		})
	}
}

func TestRecentUnfinished_LastsADayOrWhileTheHistoryHasIt(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			failsOnce := func(_ context.Context, run *jobs.Run) error {
				if run.ScheduledAt.Equal(time.Date(2000, 1, 1, 2, 30, 0, 0, time.UTC)) {
					return errRefused
				}
				return nil
			}
			r.Cron("hourly", "30 * * * *", failsOnce)
			r.Cron("report", "30 2 * * *", failsOnce)
			r.Cron("retried", "30 2 * * *", failsOnce, jobs.Options{Attempts: 2, Backoff: 23 * time.Hour})
		})
		want := func(at time.Duration, want string) {
			t.Helper()
			sleepUntil(at)
			count := func(name string) int { return s.status(name).RecentUnfinished }
			if got := fmt.Sprint(count("hourly"), count("report"), count("retried")); got != want {
				t.Errorf("after %v the counts are %s, want %s", at, got, want)
			}
		}
		want(20*time.Hour, "1 1 0")
		want(2*day, "0 1 1")
		s.wantReportProblems()
		want(10*day, "0 0 0")
		_, err := jobs.Rerun(t.Context(), s.store, "hourly", time.Time{}) // fails again
		s.must(err)
		want(10*day+2*time.Hour, "1 0 0")
	})
}

// A trigger waits in the backup. The restore skips it, and leaves no time to rerun or dismiss.
func TestTrigger_ReplacesOneThatARestoreHasSkipped(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startNightly(jobs.Options{}, 0)
		s.stopAll()
		s.must(jobs.Trigger(t.Context(), s.store, "report"))
		time.Sleep(time.Minute)
		s.markRestored()
		s.startNightly(jobs.Options{}, 0)
		s.wantReportProblems(jobs.StateSkipped)
		s.must(jobs.Trigger(t.Context(), s.store, "report"))
		time.Sleep(time.Minute)
		s.wantReportProblems()
	})
}

// markRestored gives the record of the job "report" the mark that a restore leaves.
func (s *service) markRestored() {
	s.editRecord("report", func(r *jobrecord.Record) { r.Restored = time.Now().UTC() })
}

func TestTrigger_AfterARestoreIsNotSkippedWithTheOneInTheBackup(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startNightly(jobs.Options{}, 0)
		s.stopAll()
		s.must(jobs.Trigger(t.Context(), s.store, "report"))
		time.Sleep(time.Minute)
		s.markRestored()
		s.must(jobs.Trigger(t.Context(), s.store, "report"))
		s.startNightly(jobs.Options{}, 0)
		time.Sleep(time.Minute)
		s.wantStatus("report", "idle {1 0 0 0 0}")
	})
}

// The lost store may have run the night, or an operator's rerun of it.
func TestRerun_AfterARestoreTakesAnEarlierTimeOnlyByItsName(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startNightly(jobs.Options{}, 0)
		s.stopAll()
		sleepUntil(8 * time.Hour)
		s.markRestored()
		s.startNightly(jobs.Options{}, 0)
		sleepUntil(day + 8*time.Hour)
		s.wantEvents("Jan 2")

		if _, err := jobs.Rerun(t.Context(), s.store, "report", time.Time{}); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("Rerun without a time: %v", err)
		}
		if n, err := jobs.RerunUnfinished(t.Context(), s.store, "report", time.Time{}, time.Now()); n != 0 || err != nil {
			t.Errorf("RerunUnfinished: %d times, %v", n, err)
		}
		_, err := jobs.Rerun(t.Context(), s.store, "report", s.status("report").Unfinished[0].From)
		s.must(err)
		time.Sleep(time.Minute)
		s.wantEvents("Jan 1")
	})
}

func TestDismiss_EndsTheProblemOfAFailedTrigger(t *testing.T) {
	for name, dismiss := range map[string]func(s *service, at time.Time) error{
		"by its time": func(s *service, at time.Time) error {
			_, err := jobs.Dismiss(s.t.Context(), s.store, "report", at)
			return err
		},
		"without a time": func(s *service, _ time.Time) error {
			_, err := jobs.Dismiss(s.t.Context(), s.store, "report", time.Time{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.startReplicas(1, func(r *jobs.Runner, _ string) {
					r.Cron("report", "30 2 * * *", func(_ context.Context, run *jobs.Run) error {
						if run.Manual || run.ScheduledAt.Day() == 1 {
							return errRefused
						}
						return nil
					})
				})
				sleepUntil(day + 8*time.Hour)
				s.must(jobs.Trigger(t.Context(), s.store, "report"))
				time.Sleep(time.Minute)
				s.wantReportProblems(jobs.StateFailed)
				s.must(dismiss(s, s.status("report").ProblemAt))
				s.wantReportProblems()
				if n := len(s.status("report").Unfinished); n != 1 {
					t.Errorf("%d ranges are unfinished, want the first night", n)
				}
			})
		})
	}
}

// A night fails, perhaps its rerun too. An operator triggers the job, cancels that run, and dismisses the night.
func TestDismiss_EndsTheProblemAfterACanceledTrigger(t *testing.T) {
	for _, reruns := range []bool{false, true} {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				r.Cron("report", "30 2 * * *", func(ctx context.Context, run *jobs.Run) error {
					if run.PeriodStart.Equal(run.ScheduledAt) {
						<-ctx.Done()
					}
					return errRefused
				})
			})
			sleepUntil(8 * time.Hour)
			if reruns {
				remedies["rerun"](s)
				time.Sleep(time.Minute)
			}
			s.must(jobs.Trigger(t.Context(), s.store, "report"))
			time.Sleep(time.Minute)
			s.must(jobs.Cancel(t.Context(), s.store, "report"))
			time.Sleep(time.Minute)
			s.wantReportProblems(jobs.StateFailed)
			remedies["dismissal"](s)
			s.wantReportProblems()
		})
	}
}
