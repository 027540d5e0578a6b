package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// markupError is an error text that must be escaped. It contains HTML, a terminal escape sequence, a C1 control, a text
// direction override and a forged table row.
const markupError = "<b>x</b> \x1b[2J\u009b31m\u202e\tbad\r\nfake  idle"

func sqliteFlags(t testing.TB) []string {
	t.Helper()
	storeFlags := []string{"--store", "sqlite:" + filepath.Join(t.TempDir(), "leases.db")}
	runCLI(t, nil, append([]string{"sql", "create"}, storeFlags...)...).want(t, exitOK)
	return storeFlags
}

// forEachJobStore runs test twice: with the flags that select a cluster, and with the flags that select a SQL store.
func forEachJobStore(t *testing.T, test func(t *testing.T, storeFlags []string)) {
	skipIfShort(t, "waits for runners")
	t.Parallel()
	t.Run("raft", func(t *testing.T) { test(t, []string{"--addr", openSingleNode(t)}) })
	t.Run("sqlite", func(t *testing.T) { test(t, sqliteFlags(t)) })
}

func runJobsCommand(t testing.TB, storeFlags []string, args ...string) cliResult {
	t.Helper()
	return runCLI(t, nil, slices.Concat([]string{"jobs"}, args, storeFlags)...)
}

// awaitJobs repeats a "raftlease jobs" command until its output contains want, and returns the output. Runs of white
// space in the output count as one space.
func awaitJobs(t testing.TB, storeFlags []string, want string, args ...string) string {
	t.Helper()
	var got cliResult
	found := false
	defer func() {
		if !found {
			t.Logf("the last output was:\n%s%s", got.out, got.err)
		}
	}()
	waitUntil(t, fmt.Sprintf("jobs %v prints %q", args, want), func() bool {
		got = runJobsCommand(t, storeFlags, args...)
		found = strings.Contains(strings.Join(strings.Fields(got.out), " "), want) && !strings.HasPrefix(got.out, "No jobs")
		return found
	})
	return got.out
}

// openStore opens the store that storeFlags select.
func openStore(t testing.TB, storeFlags []string) store {
	t.Helper()
	c := &cli{streams: streams{err: io.Discard}, lookupEnv: func(string) (string, bool) { return "", false }}
	if err := c.rootCommand().ParseFlags(append([]string{"--timeout", "1h"}, storeFlags...)); err != nil {
		t.Fatal(err)
	}
	backend, err := c.openStore()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { backend.Close() })
	return backend
}

// startBillingJobs runs one job of each kind. The first run of billing/report fails. stop stops the jobs and returns
// the runner's log.
func startBillingJobs(t *testing.T, backend store) (stop func() string) {
	var log strings.Builder
	runner := jobs.New(backend, jobs.Config{Replica: "web-1", TTL: time.Hour, Require: lease.Eventual, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	idle := func(ctx context.Context, _ *jobs.Run) error {
		<-ctx.Done()
		return nil
	}
	next := errors.New(markupError)
	runner.Startup("billing/migrate", "v7", func(context.Context, *jobs.Run) error { return nil })
	runner.Loop("billing/poller", idle)
	runner.Shards("mail", 2, idle)
	runner.Cron("billing/report", "@yearly", func(context.Context, *jobs.Run) error {
		err := next
		next = nil
		return err
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := runner.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	stop = func() string {
		cancel()
		running.Wait()
		return log.String()
	}
	t.Cleanup(func() { stop() })
	return stop
}

func assertPlainText(t *testing.T, what, text string) {
	t.Helper()
	if strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) || strings.Contains(text, "\nfake") {
		t.Errorf("%s has control characters: %q", what, text)
	}
	if !strings.Contains(text, "[2J") {
		t.Errorf("%s lacks the error: %s", what, text)
	}
}

func TestJobs_OperatesEachKind(t *testing.T) {
	forEachJobStore(t, func(t *testing.T, storeFlags []string) {
		do := func(args ...string) cliResult { return runJobsCommand(t, storeFlags, args...) }
		if got := do("-o", "json").want(t, exitOK).out; got != "{\n  \"jobs\": []\n}\n" {
			t.Errorf("without jobs: %s", got)
		}
		stop := startBillingJobs(t, openStore(t, storeFlags))
		for _, want := range []string{"billing/migrate done", "billing/poller running web-1", "billing/report idle", "mail running 2 of 2 shards"} {
			awaitJobs(t, storeFlags, want)
		}
		if got := do("list", "billing/").want(t, exitOK).out; strings.Contains(got, "mail") {
			t.Errorf("the prefix is ignored:\n%s", got)
		}

		do("trigger", "billing/report").want(t, exitOK)
		assertPlainText(t, "the list", awaitJobs(t, storeFlags, "billing/report failed"))
		assertPlainText(t, "show", awaitJobs(t, storeFlags, "(triggered) failed 1", "show", "billing/report"))
		shown := do("show", "billing/report", "-o", "json").want(t, exitOK)
		assertPlainText(t, "JSON", shown.out)
		if got := shown.parseJSON(t)["lastFailure"].(map[string]any)["error"]; got != markupError {
			t.Errorf("JSON has the error %q, want it unchanged", got)
		}

		do("pause", "billing/report", "--for", "2h50m").want(t, exitOK)
		do("trigger", "billing/report").want(t, exitOK)
		awaitJobs(t, storeFlags, "1 succeeded, 1 failed", "show", "billing/report")
		awaitJobs(t, storeFlags, "resumes in 2h")
		do("forget", "billing/poller").want(t, exitHeld, "Remove it from the service")
		do("pause", "billing/poller").want(t, exitOK)
		do("pause", "mail").want(t, exitOK)
		awaitJobs(t, storeFlags, "billing/poller paused - ")
		awaitJobs(t, storeFlags, "mail paused 0 of 2 shards")
		do("resume", "billing/poller").want(t, exitOK)
		awaitJobs(t, storeFlags, "billing/poller running web-1")

		do("trigger", "billing/poller").want(t, exitUsage, "a cron job")
		do("pause", "billing/poller", "--for", "0").want(t, exitUsage, "--for is 0s")
		do("puase", "mail").want(t, exitUsage, "did you mean pause")
		for _, verb := range []string{"show", "pause", "resume", "trigger", "cancel", "rerun", "dismiss", "forget"} {
			do(verb, "billing/reprot").want(t, exitFailed, "List the existing jobs")
		}
		completed := runCLI(t, nil, slices.Concat([]string{"__complete", "jobs", "pause"}, storeFlags, []string{"billing/r"})...).out
		if !strings.HasPrefix(completed, "billing/report\n:") {
			t.Errorf("completion: %q", completed)
		}

		assertPlainText(t, "the log", stop())
		awaitJobs(t, storeFlags, "billing/poller unheld")
		do("forget", "billing/poller").want(t, exitOK)
		do("show", "billing/poller").want(t, exitFailed)
	})
}

// BenchmarkJobs_List5000 measures "raftlease jobs" with 5,000 jobs that each have a full history.
func BenchmarkJobs_List5000(b *testing.B) {
	now := time.Now().UTC().Truncate(time.Millisecond)
	record := jobrecord.Record{Kind: jobrecord.KindCron, Schedule: "30 2 * * *", Zone: "UTC", Next: now.Add(time.Hour)}
	for range jobrecord.MaxRecent {
		record.Add(jobs.Result{Outcome: jobrecord.Succeeded, ScheduledAt: now, Attempt: 1, Replica: "billing-7d9f8b6c5d-x2k4q/1", Token: 1 << 42, Started: now, Ended: now})
	}
	data, err := record.Encode(nil)
	if err != nil {
		b.Fatal(err)
	}
	for name, storeFlags := range map[string][]string{"raft": {"--addr", openSingleNode(b)}, "sqlite": sqliteFlags(b)} {
		backend := openStore(b, storeFlags)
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
					if n := strings.Count(runJobsCommand(b, storeFlags, "-o", format).want(b, exitOK).out, "job-"); n != 5000 {
						b.Fatalf("listed %d jobs", n)
					}
				}
			})
		}
	}
}
