package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

var owesEveryTime = jobs.Options{EveryTime: true, CatchUp: 100 * day}

// recordPeriod is a job function that records its period in UTC as an event.
func (s *service) recordPeriod(_ context.Context, run *jobs.Run) error {
	s.recordEvent("%s-%s", run.PeriodStart.UTC().Format("1/2 15h"), run.ScheduledAt.UTC().Format("1/2 15h"))
	return nil
}

func (s *service) startReportWith(expression string, f func(context.Context, *jobs.Run) error, options jobs.Options) {
	s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("report", expression, f, options) })
}

func (s *service) wantOwed(want int) {
	s.t.Helper()
	if owed := s.status("report").Owed; jobrecord.CountTimes(owed) != want {
		s.t.Errorf("%+v is owed, want %d times", owed, want)
	}
}

// G12: a tenant moves to another hour, day or zone, and no part of the calendar is billed twice or never.
func TestPeriod_ContinuesThroughAChangeOfSchedule(t *testing.T) {
	for _, c := range []struct {
		from, to string
		change   time.Time
		want     []string
	}{
		{"0 23 * * *", "0 3 * * *", dayAt(2, 12, 0), []string{"12/31 23h-1/1 23h", "1/1 23h-1/3 03h", "1/3 03h-1/4 03h"}},
		{"0 3 * * *", "0 23 * * *", dayAt(1, 12, 0), []string{"12/31 03h-1/1 03h", "1/1 03h-1/1 23h", "1/1 23h-1/2 23h"}},
		{"0 0 15 * *", "0 0 5 * *", dayAt(41, 0, 0), []string{"12/15 00h-1/15 00h", "1/15 00h-3/5 00h", "3/5 00h-4/5 00h"}},
		{"0 3 * * *", "CRON_TZ=Asia/Tokyo 0 3 * * *", dayAt(1, 12, 0), []string{"12/31 03h-1/1 03h", "1/1 03h-1/1 18h", "1/1 18h-1/2 18h"}},
	} {
		withService(t, func(t *testing.T, s *service) {
			s.startReportWith(c.from, s.recordPeriod, owesEveryTime)
			s.stopAll()
			time.Sleep(time.Until(c.change))
			s.startReportWith(c.to, s.recordPeriod, owesEveryTime)
			for s.status("report").Counts.Succeeded < 3 {
				s.stopAll()
				time.Sleep(time.Until(s.status("report").Next))
				s.startReportWith(c.to, s.recordPeriod, owesEveryTime)
			}
			s.wantEvents(c.want...)
		})
	}
}

func TestPeriod_FollowsDaylightSaving(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		time.Sleep(time.Until(time.Date(2000, 3, 25, 0, 0, 0, 0, time.UTC)))
		s.startReportWith("CRON_TZ=Europe/Berlin 0 4 * * *", func(ctx context.Context, run *jobs.Run) error {
			if run.PeriodStart.Location() != run.ScheduledAt.Location() {
				t.Errorf("the period starts in %v", run.PeriodStart.Location())
			}
			return s.recordPeriod(ctx, run)
		}, owesEveryTime)
		time.Sleep(2*day + 5*time.Hour)
		s.must(jobs.Trigger(t.Context(), s.store, "report"))
		time.Sleep(time.Minute)
		s.wantEvents("3/24 03h-3/25 03h", "3/25 03h-3/26 02h", "3/26 02h-3/27 02h", "3/27 05h-3/27 05h")
	})
}

func TestPeriod_TakesNoRoomInAHealthyRecord(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReportWith("0 23 * * *", s.recordPeriod, owesEveryTime)
		time.Sleep(day)
		companion, err := s.store.Get(t.Context(), "report"+jobrecord.Suffix)
		s.must(err)
		if text := string(companion.Data); strings.Contains(text, "period") || strings.Contains(text, "private") {
			t.Errorf("the record is %s", text)
		}
	})
}

func TestRerunRange_BackfillsAWeekThroughADeployment(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		var want []string
		for at := dayAt(-6, 1, 0); !at.After(dayAt(1, 0, 0)); at = at.Add(time.Hour) {
			want = append(want, fmt.Sprint(at.Add(-time.Hour).Unix(), at.Unix()))
		}
		options := owesEveryTime
		options.Restartable = true
		export := func(ctx context.Context, run *jobs.Run) error {
			err := workFor(30*time.Second)(ctx, run)
			if late := time.Since(run.ScheduledAt); !run.Manual && late > 2*time.Minute {
				t.Errorf("a due time has waited for %v", late)
			} else if run.Manual && err == nil {
				s.recordEvent("%d %d", run.PeriodStart.Unix(), run.ScheduledAt.Unix())
			}
			return err
		}
		time.Sleep(time.Minute)
		s.startReportWith("@hourly", export, options)
		if n, err := jobs.RerunRange(t.Context(), s.store, "report", dayAt(-6, 0, 1), time.Now()); n != 168 || err != nil {
			t.Fatalf("%d times, %v", n, err)
		}
		time.Sleep(10*time.Minute + 15*time.Second)
		s.stopAll()
		s.startReportWith("@hourly", export, options)
		for range 20 {
			time.Sleep(271 * time.Second)
			if status := s.status("report"); len(status.Problems) > 0 {
				t.Fatalf("%+v", status)
			}
		}
		s.wantEvents(want...)
		s.wantOwed(0)
		s.wantStatus("report", "idle {169 0 1 0 0}")
	})
}

func TestRerunRange_RefusesWhatItCannotRun(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReportWith("CRON_TZ=Asia/Tokyo * * * * *", fail, owesEveryTime)
		s.must(jobs.Pause(t.Context(), s.store, "report", 0))
		time.Sleep(time.Hour)
		for want, bounds := range map[string][2]time.Time{
			"needs both bounds":                       {{}, dayAt(1, 0, 0)},
			"a time that has passed":                  {dayAt(1, 0, 0), dayAt(2, 0, 0)},
			"or later":                                {dayAt(1, 0, 0), dayAt(0, 0, 0)},
			"at most 10000 times":                     {dayAt(-7, 0, 0), dayAt(1, 0, 0)},
			"a time of the schedule":                  {dayAt(0, 0, 0).Add(1), dayAt(0, 0, 1).Add(-1)},
			"a time before 2000-01-01T09:01:00+09:00": {dayAt(1, 0, 0), dayAt(1, 0, 30)},
		} {
			if _, err := jobs.RerunRange(t.Context(), s.store, "report", bounds[0], bounds[1]); !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
	})
}

// The operator's local zone is not that of the replicas.
func TestRanges_AreRefusedWhereTheScheduleHasOtherTimes(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReportWith("0 3 * * *", fail, owesEveryTime)
		s.stopAll()
		s.editRecord("report", func(r *jobrecord.Record) { r.Zone = "Asia/Tokyo"; r.DefinedAs = r.Definition() })
		time.Sleep(2 * day)
		_, rerunErr := jobs.RerunRange(t.Context(), s.store, "report", dayAt(-3, 0, 0), dayAt(0, 0, 0))
		_, dismissErr := jobs.DismissRange(t.Context(), s.store, "report", time.Time{}, time.Time{})
		for _, err := range []error{rerunErr, dismissErr} {
			if !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), "set TZ") {
				t.Error(err)
			}
		}
	})
}

func TestRerunRange_ThatFailsStopsNoDueTime(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReportWith("@hourly", func(ctx context.Context, run *jobs.Run) error {
			if run.Manual {
				return errLong
			}
			return s.recordScheduledTime(ctx, run)
		}, jobs.Options{EveryTime: true, CatchUp: time.Minute, Attempts: 2, Backoff: day})
		_, err := jobs.RerunRange(t.Context(), s.store, "report", dayAt(-6, 0, 0), dayAt(0, 0, 0))
		s.must(err)
		time.Sleep(time.Hour)
		s.wantEvents("01:00")
	})
}

// More owed times precede the range than the record has tasks.
func TestDismissRange_KeepsTheOwedTimesAroundIt(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReportWith("* * * * *", func(_ context.Context, run *jobs.Run) error {
			s.recordEvent("%s-%s", run.PeriodStart.Format("15:04"), run.ScheduledAt.Format("15:04"))
			return nil
		}, jobs.Options{EveryTime: true, CatchUp: 150 * time.Minute})
		s.must(jobs.Pause(t.Context(), s.store, "report", 0))
		sleepUntil(3*time.Hour + 10*time.Second)
		s.wantOwed(150)
		for _, want := range []int{51, 0} {
			if n, err := jobs.DismissRange(t.Context(), s.store, "report", dayAt(1, 2, 0), dayAt(1, 2, 50)); n != want || err != nil {
				t.Errorf("%d times, %v; want %d", n, err, want)
			}
		}
		s.wantOwed(99)
		s.must(jobs.Resume(t.Context(), s.store, "report"))
		time.Sleep(30 * time.Second)
		var want []string
		for minute := 31; minute <= 180; minute++ {
			if minute < 120 || minute > 170 {
				want = append(want, dayAt(1, 0, minute-1).Format("15:04-")+dayAt(1, 0, minute).Format("15:04"))
			}
		}
		s.wantEvents(want...)
		s.wantOwed(0)
		s.wantUnfinished("[unfinished] 1/00:01x30")
		s.wantStatus("report", "idle {99 0 0 0 81}")
	})
}

func TestMaxBackoff_LetsAttemptsOutlastAnOutageOfAnHour(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReportWith("0 1 * * *", func(_ context.Context, run *jobs.Run) error {
			s.recordEvent("%d", int(time.Since(run.ScheduledAt).Minutes()))
			return errLong
		}, jobs.Options{Attempts: 10, Backoff: time.Minute, MaxBackoff: 15 * time.Minute})
		time.Sleep(5 * time.Hour)
		s.wantEvents(strings.Fields("0 1 3 7 15 30 45 60 75 90")...)
	})
	r := jobs.New(nil, jobs.Config{})
	r.Cron("report", "@daily", fail, jobs.Options{Backoff: time.Hour, MaxBackoff: time.Minute})
	if err := r.Validate(); !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), "at least Backoff (1h0m0s)") {
		t.Error(err)
	}
}

func TestPermanent_EndsTheAttemptsOfEachKindOfJob(t *testing.T) {
	failForGood := func(context.Context, *jobs.Run) error { return fmt.Errorf("bill: %w", jobs.Permanent(errLong)) }
	withService(t, func(t *testing.T, s *service) {
		s.startReportWith("@hourly", failForGood, jobs.Options{Attempts: 5, EveryTime: true, CatchUp: day})
		sleepUntil(150 * time.Minute)
		s.wantStatus("report", "failed {0 2 0 0 0}")
		s.wantUnfinished("[failed unfinished] 1/01:00x2")
	})
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			r.Startup("migrate", "v7", func(ctx context.Context, run *jobs.Run) error {
				return errors.Join(workFor(time.Minute)(ctx, run), failForGood(ctx, run))
			})
		})
		for _, r := range s.replicas {
			if <-r.done; r.err == nil || !strings.Contains(r.err.Error(), "bill: connection refused") {
				t.Errorf("Run: %v", r.err)
			}
		}
		s.wantStatus("migrate", "failed {0 1 0 0 0}")
	})
	withService(t, func(t *testing.T, s *service) {
		var failures atomic.Int32
		s.startReplicas(2, func(r *jobs.Runner, replica string) {
			r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
				if replica != "r0" {
					return runUntilCanceled(ctx, run)
				}
				failures.Add(1)
				return errors.Join(workFor(5*time.Second)(ctx, run), failForGood(ctx, run))
			})
		})
		time.Sleep(time.Minute)
		if n := failures.Load(); n != 1 || s.holder("poller").name != "r1" {
			t.Errorf("%d failures", n)
		}
	})
	if jobs.Permanent(nil) != nil || !errors.Is(jobs.Permanent(errLong), errLong) {
		t.Error("Permanent changes its argument")
	}
}

func TestPermanent_OutlastsATimeoutButPreventsNoRestart(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		f := func(ctx context.Context, run *jobs.Run) error { return jobs.Permanent(workFor(time.Hour)(ctx, run)) }
		options := jobs.Options{Attempts: 3, Timeout: 10 * time.Minute, Restartable: true}
		s.startReportWith("0 1 * * *", f, options)
		sleepUntil(65 * time.Minute)
		s.stopAll()
		s.startReportWith("0 1 * * *", f, options)
		time.Sleep(time.Hour)
		s.wantStatus("report", "failed {0 1 1 0 0}")
	})
}
