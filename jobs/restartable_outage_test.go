package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// In the tests of this file, the store stays up, and what fails is the job's own database.

const reportTime = 2*time.Hour + 30*time.Minute

var errRefused = errors.New("connection refused")

// isBetween reports whether the time since the start of virtual time lies between the bounds.
func isBetween(from, until time.Duration) bool {
	d := time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
	return d >= from && d < until
}

// startNightly starts a nightly job whose database is down for outage from its first time. It records each period that it covers.
func (s *service) startNightly(o jobs.Options, outage time.Duration) {
	s.startReplicas(3, func(r *jobs.Runner, _ string) {
		r.Cron("report", "30 2 * * *", func(_ context.Context, run *jobs.Run) error {
			if isBetween(reportTime, reportTime+outage) {
				return errRefused
			}
			if run.PeriodStart.Before(run.ScheduledAt) {
				s.recordEvent("%s", run.ScheduledAt.Format("Jan 2"))
			}
			return nil
		}, o)
	})
}

func (s *service) wantReportProblems(want ...string) {
	s.t.Helper()
	if got := s.status("report").Problems; !slices.Equal(got, want) {
		s.t.Errorf("at %v the problems are %q, want %q", time.Now().UTC(), got, want)
	}
}

func TestRestartable_OutlastsTenMinutesOfOutage(t *testing.T) {
	for name, o := range map[string]jobs.Options{
		"alone":           {},
		"every time":      {EveryTime: true, CatchUp: 3 * day},
		"short catch-up":  {CatchUp: time.Minute},
		"more attempts":   {Attempts: 8},
		"longer backoff":  {Backoff: 11 * time.Second},
		"a backoff of 1h": {Backoff: time.Hour},
		"a higher limit":  {MaxBackoff: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				o.Restartable = true
				s.startNightly(o, 10*time.Minute)
				sleepUntil(reportTime + 5*time.Second)
				s.wantReportProblems(jobs.StateRetrying) // the alert does not wait for the last attempt
				sleepUntil(20 * time.Hour)
				s.wantEvents("Jan 1")
				s.wantReportProblems()
			})
		})
	}
}

func TestRestartable_AShortMaxBackoffAlsoLimitsTheFirstDelay(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startNightly(jobs.Options{Restartable: true, MaxBackoff: 2 * time.Second}, time.Hour)
		sleepUntil(reportTime + 20*time.Second)
		s.wantStatus("report", "failed {0 7 0 0 0}")
	})
}

func TestRestartable_RetriesAFrequentJob(t *testing.T) {
	for _, every := range []time.Duration{5 * time.Second, 10 * time.Second, 30 * time.Second} {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(2, func(r *jobs.Runner, _ string) {
				r.Cron("report", fmt.Sprint("@every ", every), func(_ context.Context, run *jobs.Run) error {
					if run.Attempt < 3 {
						return errRefused
					}
					return nil
				}, jobs.Options{Restartable: true})
			})
			sleepUntil(11*every - time.Millisecond)
			if n := s.status("report").Counts.Succeeded; n != 10 {
				t.Errorf("every %v: %d of 10 times have succeeded", every, n)
			}
		})
	}
}

// Attempts without a limit would hide a job that never works, and with EveryTime fill its record.
func TestRestartable_GivesUpAfterSevenAttempts(t *testing.T) {
	for _, o := range []jobs.Options{{Restartable: true}, {Restartable: true, EveryTime: true, CatchUp: 3 * day}} {
		withService(t, func(t *testing.T, s *service) {
			s.startNightly(o, day)
			sleepUntil(reportTime + 12*time.Minute)
			s.wantStatus("report", "failed {0 7 0 0 0}")
		})
	}
}
