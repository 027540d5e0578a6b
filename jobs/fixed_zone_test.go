package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func loadZone(t *testing.T, name string) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

// zonesAtPlus8 returns zones that are 8 hours ahead of UTC. The zone database has the first, lacks the second, and has other
// rules for the names of the rest.
func zonesAtPlus8(t *testing.T) []*time.Location {
	const offset = 8 * 60 * 60
	return []*time.Location{loadZone(t, "Asia/Shanghai"), time.FixedZone("CST", offset), time.FixedZone("", offset), time.FixedZone("UTC", offset)}
}

// Some nights fail, the schedule moves from 03:00 to 23:00, and the nights are rerun.
func TestPeriod_OutlastsItsScheduleInAFixedZone(t *testing.T) {
	for _, zone := range zonesAtPlus8(t) {
		for _, nights := range []int{1, 3} {
			t.Run(fmt.Sprintf("%d in %q", nights, zone), func(t *testing.T) {
				withService(t, func(t *testing.T, s *service) {
					bill := func(_ context.Context, run *jobs.Run) error {
						s.recordEvent("%s to %s", run.PeriodStart.Format("Jan 2 15:04"), run.ScheduledAt.Format("Jan 2 15:04"))
						if !run.Manual {
							return errors.New("the provider is down")
						}
						return nil
					}
					options := jobs.Options{Zone: zone, EveryTime: true, CatchUp: 3 * day}
					s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("invoices", "0 3 * * *", bill, options) })
					sleepUntil(time.Duration(nights) * day)
					failed := s.takeEvents()

					s.must(s.replicas[0].runner.SetCron("invoices", "0 23 * * *", bill, options))
					time.Sleep(time.Minute)
					_, err := jobs.RerunUnfinished(t.Context(), s.store, "invoices", time.Time{}, time.Time{})
					s.must(err)
					time.Sleep(time.Minute)
					s.wantEvents(failed...)
					if status := s.status("invoices"); len(failed) != nights || len(status.Problems) > 0 {
						t.Errorf("got %d failed nights, and then the problems %q", len(failed), status.Problems)
					}
				})
			})
		}
	}
}

// The service is down for two nights, and returns with another schedule.
func TestEveryTime_MakesUpTheTimesOfAFormerScheduleInAFixedZone(t *testing.T) {
	for _, zone := range zonesAtPlus8(t) {
		t.Run(fmt.Sprintf("%q", zone), func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				release := func(expression string) func(*jobs.Runner, string) {
					return func(r *jobs.Runner, _ string) {
						r.Cron("invoices", expression, func(_ context.Context, run *jobs.Run) error {
							s.recordEvent("%s to %s", run.PeriodStart.Format("Jan 2 15:04"), run.ScheduledAt.Format("Jan 2 15:04"))
							return nil
						}, jobs.Options{Zone: zone, EveryTime: true, CatchUp: 3 * day})
					}
				}
				s.startReplicas(1, release("0 3 * * *"))
				s.replicas[0].stop()
				sleepUntil(2 * day)
				s.startReplicas(1, release("0 23 * * *"))
				sleepUntil(3 * day)
				s.wantEvents("Jan 1 03:00 to Jan 2 03:00", "Jan 2 03:00 to Jan 3 03:00", "Jan 3 03:00 to Jan 3 23:00")
			})
		})
	}
}

// A night in a fixed zone fails. The schedule moves while its second attempt waits, and an operator cancels that attempt.
func withNightOfAFormerSchedule(t *testing.T, f func(s *service, set func(expression string, zone *time.Location))) {
	withService(t, func(t *testing.T, s *service) {
		bill := func(_ context.Context, run *jobs.Run) error {
			if !run.Manual {
				return errors.New("the provider is down")
			}
			s.recordEvent("%s to %s", run.PeriodStart.Format("Jan 2 15:04"), run.ScheduledAt.Format("Jan 2 15:04"))
			return nil
		}
		s.startReplicas(1, func(*jobs.Runner, string) {})
		set := func(expression string, zone *time.Location) {
			options := jobs.Options{Zone: zone, EveryTime: true, CatchUp: 72 * time.Hour, Attempts: 2, Backoff: time.Hour}
			s.must(s.replicas[0].runner.SetCron("invoices", expression, bill, options))
			time.Sleep(time.Minute)
		}
		fixed := time.FixedZone("CST", 8*3600)
		set("0 3 * * *", fixed)
		sleepUntil(19*time.Hour + 30*time.Minute)
		set("0 23 * * *", fixed)
		s.must(jobs.Cancel(t.Context(), s.store, "invoices"))
		sleepUntil(21 * time.Hour)
		s.must(jobs.Trigger(t.Context(), s.store, "invoices")) // any later run
		time.Sleep(time.Minute)
		s.takeEvents()
		f(s, set)
	})
}

func TestPeriod_OfAFormerScheduleInAFixedZoneIsShown(t *testing.T) {
	withNightOfAFormerSchedule(t, func(s *service, _ func(string, *time.Location)) {
		status := s.status("invoices")
		night := status.Unfinished[0].From
		if start := status.PeriodStarts[night]; !start.Equal(night.Add(-day)) {
			s.t.Errorf("the period of %v starts at %v", night, start)
		}
	})
}

func TestPeriod_OfAFormerScheduleOutlastsTheMoveToANamedZone(t *testing.T) {
	named := loadZone(t, "Asia/Shanghai")
	withNightOfAFormerSchedule(t, func(s *service, set func(string, *time.Location)) {
		set("0 23 * * *", named)
		_, err := jobs.RerunUnfinished(s.t.Context(), s.store, "invoices", time.Time{}, time.Time{})
		s.must(err)
		time.Sleep(time.Minute)
		s.wantEvents("Jan 1 03:00 to Jan 2 03:00")
	})
}

// CET is a zone of the database, with summer time. A release moves the schedule, and pins the zone to its winter offset.
func TestPeriod_OfANamedZoneOutlastsAFixedZoneOfThatName(t *testing.T) {
	named := loadZone(t, "CET")
	withService(t, func(t *testing.T, s *service) {
		sleepUntil(180 * day)
		bill := func(_ context.Context, run *jobs.Run) error {
			s.recordEvent("%s to %s", run.PeriodStart.UTC().Format("Jan 2 15:04"), run.ScheduledAt.UTC().Format("Jan 2 15:04"))
			if !run.Manual {
				return errors.New("the provider is down")
			}
			return nil
		}
		options := jobs.Options{Zone: named, EveryTime: true, CatchUp: 72 * time.Hour}
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("invoices", "0 3 * * *", bill, options) })
		time.Sleep(2 * time.Hour)
		failed := s.takeEvents()
		options.Zone = time.FixedZone("CET", 3600)
		s.must(s.replicas[0].runner.SetCron("invoices", "0 23 * * *", bill, options))
		time.Sleep(time.Minute)
		_, err := jobs.RerunUnfinished(t.Context(), s.store, "invoices", time.Time{}, time.Time{})
		s.must(err)
		time.Sleep(time.Minute)
		s.wantEvents(failed...)
	})
}
