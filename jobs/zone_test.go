package jobs_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// almaty returns the zone as a database from before or after a change of its offset has it.
func almaty(hours int) *time.Location { return time.FixedZone("Asia/Almaty", hours*60*60) }

// inZone returns a release with a job for each expression.
func inZone(options jobs.Options, expressions ...string) func(*jobs.Runner, string) {
	return func(r *jobs.Runner, _ string) {
		for i, expression := range expressions {
			r.Cron(fmt.Sprint("job", i), expression, workFor(0), options)
		}
	}
}

// One image has an old zone database, so a daily job runs twice a day.
func TestCron_ReplicasWithDifferentZoneRulesEachWarnOnce(t *testing.T) {
	for _, everyTime := range []bool{false, true} {
		withService(t, func(t *testing.T, s *service) {
			for _, hours := range []int{5, 6} {
				s.startReplicas(1, inZone(jobs.Options{Zone: almaty(hours), EveryTime: everyTime, CatchUp: 3 * day}, "0 9 * * *"))
			}
			time.Sleep(4 * day)
			s.wantLogLines(2, "disagree about the time zone's rules")
		})
	}
}

func TestCron_ACorrectUpdateOfTheZoneDatabaseIsNotLogged(t *testing.T) {
	for name, c := range map[string]struct {
		expression  string
		at, overlap time.Duration
	}{
		"all at once":                {"0 9 * * *", 12 * time.Hour, 0},
		"a rollout":                  {"0 9 * * *", 12 * time.Hour, 5 * time.Minute},
		"a rollout during some runs": {"0-10 9 * * *", 3 * time.Hour, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.startReplicas(1, inZone(jobs.Options{Zone: almaty(6)}, c.expression))
				sleepUntil(c.at)
				if c.overlap == 0 {
					s.replicas[0].stop()
				}
				s.startReplicas(2, inZone(jobs.Options{Zone: almaty(5)}, c.expression))
				time.Sleep(c.overlap)
				s.replicas[0].stop()
				time.Sleep(3 * day)
				s.wantNoWarnings()
				if runs := s.status("job0").Counts.Succeeded; runs < 4 {
					t.Errorf("got %d runs in 4 days", runs)
				}
			})
		})
	}
}

func TestCron_ReplicasWithOneZoneDatabaseLogNothingWhenClocksChange(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates 8 days")
	}
	for _, change := range []struct{ zone, day string }{
		{"Europe/Berlin", "2000-03-26"},
		{"Europe/Berlin", "2000-10-29"},
		{"America/Sao_Paulo", "2000-10-08"},   // at midnight
		{"Australia/Lord_Howe", "2000-03-26"}, // by half an hour
	} {
		t.Run(change.zone+" "+change.day, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				date, err := time.Parse(time.DateOnly, change.day)
				s.must(err)
				time.Sleep(time.Until(date) - day)
				options := jobs.Options{Zone: loadZone(t, change.zone)}
				s.startReplicas(2, inZone(options, "30 2 * * *", "15,45 1-3 * * *", "0 0 * * *", "10 */2 * * *", "@every 7h"))
				time.Sleep(2*day + time.Minute)
				s.wantNoWarnings()
				if s.status("job0").Counts.Succeeded == 0 {
					t.Error("the job has not run")
				}
			})
		})
	}
}
