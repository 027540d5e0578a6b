package jobs_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/jobs"
)

// tenant is the job bill/a, which has EveryTime and catches up for three minutes. Virtual time starts on 1 January 2000.
type tenant struct {
	*jobs.Runner
	setSchedule func(string)
}

func withTenant(t *testing.T, schedule string, f func(context.Context, *jobs.Run) error, test func(*testing.T, tenant)) {
	inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
		c.open("a", raftlease.Alone())
		runner := jobs.New(c.node, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		options := jobs.Options{EveryTime: true, CatchUp: 3 * time.Minute}
		runner.Cron("bill/a", schedule, f, options)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = runner.Run(ctx) })
		time.Sleep(10 * time.Second)
		test(t, tenant{runner, func(schedule string) {
			if err := runner.SetCron("bill/a", schedule, f, options); err != nil {
				t.Fatal(err)
			}
		}})
	})
}

func billAtOnce(context.Context, *jobs.Run) error { return nil }

func billForever(ctx context.Context, _ *jobs.Run) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestJobs_ShowsWhatABackfillCovers(t *testing.T) {
	withTenant(t, "@monthly", billForever, func(t *testing.T, _ tenant) {
		const october = "the period from 1999-10-01 00:00:00 UTC to 1999-11-01 00:00:00 UTC"
		wantJobsOutput(t, "rerun bill/a --from 1999-11-01 --through 1999-11-30 --dry-run", october, "have succeeded run again")
		wantJobsOutput(t, "rerun bill/a 1999-11-01 --dry-run", october)
		wantJobsOutput(t, "rerun --prefix bill/ --from 1999-11-01 --through 1999-11-30", "matches 0 unfinished times", "To backfill")
		wantJobsOutput(t, "rerun bill/a --from 1999-11-01 --through now", "the period from 1999-10-01 00:00:00 UTC to 2000-01-01")
		wantJobsOutput(t, "show bill/a", "1999-11-01 00:00:00 UTC (rerun) running", "1999-10-01 00:00:00 UTC -", "for the period from 1999-11-01")

		const goesOn = `2 requested times will run despite the pause; "raftlease jobs cancel"`
		for _, line := range []string{"pause --prefix bill/ --dry-run", "pause bill/a", "show bill/a"} {
			wantJobsOutput(t, line, goesOn)
		}
		wantJobsOutput(t, "list", "2 requested, despite the pause")
		wantJobsOutput(t, "cancel bill/a", october, "The backfill has ended", "repeats its work")
		wantJobsOutput(t, "dismiss bill/a --dry-run", october)
		wantJobsOutput(t, "rerun bill/a --unfinished --dry-run", october, "repeats its work")
		wantJobsOutput(t, "rerun --prefix bill/ --unfinished", october)
	})
}

func TestJobs_RerunsYesterdayOfANewJob(t *testing.T) {
	withTenant(t, "30 2 * * *", billAtOnce, func(t *testing.T, _ tenant) {
		wantJobsOutput(t, "trigger bill/a", "Its period is empty")
		wantJobsOutput(t, "rerun bill/a yesterday", "from 1999-12-30 02:30:00 UTC to 1999-12-31 02:30:00 UTC")
		wantJobsOutput(t, "show bill/a", "1999-12-31 02:30:00 UTC (rerun) succeeded", "(triggered) succeeded", "empty -")
	})
}

func TestJobs_WarnsOfABackfillOverAFormerSchedule(t *testing.T) {
	fail := func(context.Context, *jobs.Run) error { return errors.New("the provider is down") }
	withTenant(t, "0 * * * * *", fail, func(t *testing.T, a tenant) {
		time.Sleep(3 * time.Minute)
		a.setSchedule("40 * * * * *")
		time.Sleep(2 * time.Minute)
		wantJobsOutput(t, "rerun bill/a 00:03:40 --dry-run", "from 2000-01-01 00:03:00 UTC to 2000-01-01 00:03:40 UTC")
		for times, want := range map[string]bool{
			"--from 00:01 --through 00:03": true, "00:01:40": true, "00:02": false, "--from 00:03 --through 00:05": false, "--from 23:50 --through 23:55": false,
		} {
			out := clitest.RunJobs(t, nil, strings.Fields("rerun bill/a --dry-run "+times)...).Want(t, cli.ExitOK).Out
			if strings.Contains(out, "Warning") != want {
				t.Errorf("rerun %s: want a warning: %v\n%s", times, want, out)
			}
		}
		wantJobsOutput(t, "rerun bill/a --from 00:01 --through 00:03", "covers it twice", "Use --unfinished")
		wantJobsOutput(t, "rerun bill/a --unfinished --dry-run", "belong to a former schedule")
	})
}

func TestJobs_ShowsTheFirstPeriodAfterAChangeOfSchedule(t *testing.T) {
	starts := make(chan time.Time, 8)
	bill := func(_ context.Context, run *jobs.Run) error {
		starts <- run.PeriodStart
		return nil
	}
	withTenant(t, "@daily", bill, func(t *testing.T, a tenant) {
		wantJobsOutput(t, "pause bill/a")
		time.Sleep(5 * time.Minute)
		a.setSchedule("* * * * *")
		time.Sleep(time.Minute)
		wantJobsOutput(t, "resume bill/a", "the period from 2000-01-01 00:00:00 UTC to 2000-01-01 00:06:00 UTC")
		if got := (<-starts).Format(time.DateTime); got != "2000-01-01 00:00:00" {
			t.Errorf("the run's period starts at %s", got)
		}
	})
}

func TestJobs_ShowsEveryPausedTime(t *testing.T) {
	withTenant(t, "* * * * *", billAtOnce, func(t *testing.T, _ tenant) {
		wantJobsOutput(t, "pause bill/a")
		time.Sleep(7 * time.Minute)
		wantJobsOutput(t, "list", "paused, 3 missed runs, 4 expired")
		wantJobsOutput(t, "show bill/a", "Expired: 2000-01-01 00:01:00 UTC through 2000-01-01 00:04:00 UTC (4 times)")
		wantJobsOutput(t, "dismiss bill/a --through now --dry-run", "(4 times)", "(3 times)")
		wantJobsOutput(t, "resume bill/a", "3 missed runs will be made up", "4 expired times")
		wantJobsOutput(t, "show bill/a", "Unfinished: 2000-01-01 00:01:00 UTC through 2000-01-01 00:04:00 UTC", "00:06:00 UTC - 2000-01-01 00:06:00 UTC succeeded")
	})
}

func TestJobs_ShowsAStuckRunAndARemoval(t *testing.T) {
	withTenant(t, "* * * * *", billForever, func(t *testing.T, a tenant) {
		time.Sleep(2 * time.Minute)
		if out := clitest.RunJobs(t, nil, "list").Want(t, cli.ExitOK).Out; strings.Contains(out, "blocks") {
			t.Errorf("a short overrun is reported:\n%s", out)
		}
		time.Sleep(time.Minute)
		wantJobsOutput(t, "list --state running", "blocks later times")
		if err := a.Remove(t.Context(), "bill/a"); err != nil {
			t.Fatal(err)
		}
		wantJobsOutput(t, "trigger bill/a", "The job was removed")
		wantJobsOutput(t, "cancel bill/a")
		if got := clitest.RunJobs(t, nil, "trigger", "bill/a"); !strings.Contains(got.Err, "the job was removed") {
			t.Errorf("got %+v", got)
		}
	})
}
