package jobs_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

func assertPlainText(t *testing.T, what, text string) {
	t.Helper()
	if strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) || strings.Contains(text, "\nfake") {
		t.Errorf("%s has control characters: %q", what, text)
	}
	if !strings.Contains(text, "31m") {
		t.Errorf("%s lacks the error: %s", what, text)
	}
}

func TestJobs_OperatesEachKind(t *testing.T) {
	clitest.ForEachJobStore(t, func(t *testing.T, storeFlags []string) {
		do := func(args ...string) clitest.Result { return clitest.RunJobs(t, storeFlags, args...) }
		if got := do("-o", "json").Want(t, cli.ExitOK).Out; got != "{\n  \"jobs\": []\n}\n" {
			t.Errorf("without jobs: %s", got)
		}
		stop := clitest.StartBillingJobs(t, clitest.OpenStore(t, storeFlags))
		for _, want := range []string{"billing/migrate done", "billing/poller running web-1", "billing/report idle", "mail running 2 of 2 shards"} {
			clitest.AwaitJobs(t, storeFlags, want)
		}
		if got := do("list", "billing/").Want(t, cli.ExitOK).Out; strings.Contains(got, "mail") {
			t.Errorf("the prefix is ignored:\n%s", got)
		}

		do("trigger", "billing/report").Want(t, cli.ExitOK)
		assertPlainText(t, "the list", clitest.AwaitJobs(t, storeFlags, "billing/report failed"))
		assertPlainText(t, "show", clitest.AwaitJobs(t, storeFlags, "(triggered) failed 1", "show", "billing/report"))
		shown := do("show", "billing/report", "-o", "json").Want(t, cli.ExitOK)
		assertPlainText(t, "JSON", shown.Out)
		if got := shown.ParseJSON(t)["lastFailure"].(map[string]any)["error"]; got != clitest.MarkupError {
			t.Errorf("JSON has the error %q, want it unchanged", got)
		}

		do("pause", "billing/report", "--for", "2h50m").Want(t, cli.ExitOK)
		do("trigger", "billing/report").Want(t, cli.ExitOK)
		clitest.AwaitJobs(t, storeFlags, "1 succeeded, 1 failed", "show", "billing/report")
		clitest.AwaitJobs(t, storeFlags, "resumes in 2h")
		do("forget", "billing/poller").Want(t, cli.ExitHeld, "Remove it from the service")
		do("pause", "billing/poller").Want(t, cli.ExitOK)
		do("pause", "mail").Want(t, cli.ExitOK)
		clitest.AwaitJobs(t, storeFlags, "billing/poller paused - ")
		clitest.AwaitJobs(t, storeFlags, "mail paused 0 of 2 shards")
		do("resume", "billing/poller").Want(t, cli.ExitOK)
		clitest.AwaitJobs(t, storeFlags, "billing/poller running web-1")

		do("trigger", "billing/poller").Want(t, cli.ExitUsage, "a cron job")
		do("pause", "billing/poller", "--for", "0").Want(t, cli.ExitUsage, "--for is 0s")
		do("puase", "mail").Want(t, cli.ExitUsage, "did you mean pause")
		for _, verb := range []string{"show", "pause", "resume", "trigger", "cancel", "rerun", "dismiss", "forget"} {
			do(verb, "billing/reprot").Want(t, cli.ExitFailed, "List the existing jobs")
		}
		completed := clitest.Run(t, nil, slices.Concat([]string{"__complete", "jobs", "pause"}, storeFlags, []string{"billing/r"})...).Out
		if !strings.HasPrefix(completed, "billing/report\n:") {
			t.Errorf("completion: %q", completed)
		}

		assertPlainText(t, "the log", stop())
		clitest.AwaitJobs(t, storeFlags, "billing/poller unheld")
		do("forget", "billing/poller").Want(t, cli.ExitOK)
		do("show", "billing/poller").Want(t, cli.ExitFailed)
	})
}

// BenchmarkJobs_List5000 measures "raftlease jobs" with 5,000 jobs that each have a full history.
func BenchmarkJobs_List5000(b *testing.B) {
	now := time.Now().UTC().Truncate(time.Millisecond)
	record := jobrecord.Record{Kind: jobs.KindCron, Schedule: "30 2 * * *", Zone: "UTC", Next: now.Add(time.Hour)}
	for range jobrecord.MaxRecent {
		record.Add(jobs.Result{Outcome: jobs.OutcomeSucceeded, ScheduledAt: now, Attempt: 1, Replica: "billing-7d9f8b6c5d-x2k4q/1", Token: 1 << 42, Started: now, Ended: now})
	}
	data, err := record.Encode(nil)
	if err != nil {
		b.Fatal(err)
	}
	for name, storeFlags := range map[string][]string{"raft": {"--addr", clitest.OpenSingleNode(b)}, "sqlite": clitest.SQLiteFlags(b)} {
		backend := clitest.OpenStore(b, storeFlags)
		var writers sync.WaitGroup
		for w := range 10 {
			writers.Go(func() {
				for i := range 500 {
					g, err := backend.Acquire(b.Context(), fmt.Sprintf("job-%d-%d%s", w, i, jobrecord.Suffix), "bench", time.Hour)
					if err == nil {
						err = backend.Put(b.Context(), g, data)
					}
					if err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		writers.Wait()
		for _, format := range []string{"table", "json"} {
			b.Run(name+"/"+format, func(b *testing.B) {
				for b.Loop() {
					if n := strings.Count(clitest.RunJobs(b, storeFlags, "-o", format).Want(b, cli.ExitOK).Out, "job-"); n != 5000 {
						b.Fatalf("listed %d jobs", n)
					}
				}
			})
		}
	}
}
