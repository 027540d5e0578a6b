package jobs_test

import (
	"context"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/jobs"
)

func TestJobs_WaitsForTheOutcome(t *testing.T) {
	clitest.ForEachJobStore(t, func(t *testing.T, storeFlags []string) {
		do := func(args ...string) clitest.Result { return clitest.RunJobs(t, storeFlags, args...) }
		backend := clitest.OpenStore(t, storeFlags)
		stop := clitest.StartBillingJobs(t, backend)
		clitest.AwaitJobs(t, storeFlags, "State: idle", "show", "billing/report")

		failed := do("trigger", "billing/report", "--wait", "1h").Want(t, cli.ExitFailed, "attempt 1 failed on web-1: <b>x</b>")
		if failed.Out != "" || strings.Count(failed.Err, "\n") != 1 || strings.ContainsAny(failed.Err, "\x1b\r\u009b\u202e") {
			t.Errorf("want the error as one line of text: %q, %q", failed.Out, failed.Err)
		}
		result, _ := do("trigger", "billing/report", "--wait", "1h", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)["result"].(map[string]any)
		if result["outcome"] != jobs.OutcomeSucceeded {
			t.Errorf("the result is %v", result)
		}
		if out := do("rerun", "billing/report", "2020-01-01", "--wait", "1h").Want(t, cli.ExitOK).Out; !strings.Contains(out, "2020-01-01 00:00:00 UTC has succeeded") {
			t.Errorf("the output is %q", out)
		}

		do("trigger", "billing/report", "--wait", "0").Want(t, cli.ExitUsage, "a positive duration")
		do("trigger", "billing/poller", "--wait", "1h").Want(t, cli.ExitUsage, "a cron job")
		do("trigger", "billing/typo", "--wait", "1h").Want(t, cli.ExitFailed, "List the existing jobs")
		for _, flag := range []string{"--dry-run", "--unfinished", "--from=2020-01-01", "--through=now", "--prefix=billing/", "--state=failed"} {
			do("rerun", "billing/report", "--wait", "1h", flag).Want(t, cli.ExitUsage, "--wait")
		}
		if job, err := jobs.Get(context.Background(), backend, "billing/report"); err != nil || job.Triggered || job.Counts.Succeeded != 2 {
			t.Errorf("a mistake has requested a run: %+v, %v", job, err)
		}

		stop()
		var late clitest.Result
		clitest.WaitUntil(t, "the request takes less than the limit", func() bool {
			late = do("trigger", "billing/report", "--wait", "500ms")
			return late.Code != cli.ExitUnavailable && late.Code != cli.ExitOutcomeUnknown
		})
		late.Want(t, cli.ExitMaxTimeExceeded, "timed out after 500ms, and the request stands; no replica has started the run")
	})
}

func TestJobs_WaitOutlastsAnOutageButNotAMistake(t *testing.T) {
	down := []string{"--store", "postgres://app@" + loopback.Addr(t) + "/shop"}
	clitest.RunJobs(t, down, "trigger", "report", "--wait", "200ms").Want(t, cli.ExitUnavailable, "waiting for the database", cli.NotExecuted)
	clitest.RunJobs(t, clitest.SQLiteFlags(t), "trigger", "report", "--wait", "1h", "--table", "typo").Want(t, cli.ExitUnavailable, "typo")
}
