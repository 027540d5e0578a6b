package jobs_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/jobs"
)

// startHourlyJob runs f as the job bill/a, every hour in Tokyo, where virtual time starts at 09:00.
func startHourlyJob(t *testing.T, c *virtualCluster, options jobs.Options, f func(context.Context, *jobs.Run) error) (stop func()) {
	runner := jobs.New(c.node, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
	runner.Cron("bill/a", "CRON_TZ=Asia/Tokyo 0 * * * *", f, options)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = runner.Run(ctx) })
	time.Sleep(5 * time.Second)
	return func() {
		cancel()
		running.Wait()
	}
}

func TestJobs_ShowsDropsAndBackfillsOwedTimes(t *testing.T) {
	inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
		c.open("a", raftlease.Alone())
		var hours []int
		stop := startHourlyJob(t, c, jobs.Options{EveryTime: true, CatchUp: 72 * time.Hour}, func(_ context.Context, run *jobs.Run) error {
			hours = append(hours, run.ScheduledAt.Hour())
			return nil
		})
		defer stop()
		wantJobsOutput(t, "pause bill/a")
		time.Sleep(4 * time.Hour)

		wantJobsOutput(t, "list --state owed", "bill/a paused, 4 missed runs")
		wantJobsOutput(t, "show bill/a", "Missed runs: 2000-01-01 10:00:00 JST through 2000-01-01 13:00:00 JST (4 times)")
		wantJobsOutput(t, "show bill/a", "Next time: 2000-01-01 14:00:00 JST (in 59m), during the pause")
		wantJobsOutput(t, "show bill/a -o json", `"next": "2000-01-01T01:00:00Z"`)
		if why := clitest.Run(t, nil, "why", "bill/a").Want(t, cli.ExitOK).Out; !strings.Contains(why, "It has 4 missed runs waiting.") {
			t.Errorf("why does not count the missed runs: %s", why)
		}
		wantJobsOutput(t, "dismiss bill/a --unfinished", "nothing to do", "leaves 4 missed runs")
		clitest.RunJobs(t, nil, "dismiss", "bill/a", "10:00").Want(t, cli.ExitUsage, "use --from and --through")
		wantJobsOutput(t, "dismiss --prefix bill/ --through 10:30", "Dismissed 1 unfinished or missed run in 1 of 1")
		wantJobsOutput(t, "dismiss bill/a --from 12:00 --through 12:00", `Dismissed the work of job "bill/a" for 2000-01-01 12:00:00 JST.`)
		wantJobsOutput(t, "resume --prefix bill/ --dry-run", "2 missed runs will be made up")
		wantJobsOutput(t, "resume bill/a", "2 missed runs will be made up")
		wantJobsOutput(t, "list --state owed", "but none")
		wantJobsOutput(t, "rerun bill/a --from 08:00 --through 11:00", "a backfill", "(4 times)", "can repeat runs")
		wantJobsOutput(t, "list --state owed", "but none")

		stop()
		if want := []int{11, 13, 8, 9, 10, 11}; !slices.Equal(hours, want) {
			t.Errorf("the job ran for the hours %v, want %v", hours, want)
		}
		wantJobsOutput(t, "rerun bill/a --from 08:00 --through 09:00")
		wantJobsOutput(t, "list --state owed", "2 missed runs")
		wantJobsOutput(t, "cancel bill/a")
		wantJobsOutput(t, "list --state owed", "but none")
	})
}

func TestJobs_SaysThatARestartGoesFirst(t *testing.T) {
	inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
		c.open("a", raftlease.Alone())
		stop := startHourlyJob(t, c, jobs.Options{Restartable: true}, func(ctx context.Context, run *jobs.Run) error {
			if run.ScheduledAt.Hour() == 11 {
				<-ctx.Done()
			}
			return errors.New("the provider is down")
		})
		time.Sleep(2 * time.Hour)
		wantJobsOutput(t, "pause bill/a")
		stop()
		wantJobsOutput(t, "show bill/a", "an interrupted run waits")
		wantJobsOutput(t, "list --state owed", "bill/a paused")
		wantJobsOutput(t, "rerun bill/a 10:00 --dry-run", "finishes first, although the job is paused")
		wantJobsOutput(t, "rerun --prefix bill/ 10:00 --dry-run", "In 1 job, an interrupted run restarts")
		wantJobsOutput(t, "trigger bill/a", "finishes first, although the job is paused")
	})
}
