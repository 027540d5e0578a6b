package clitest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// MarkupError is an error text that must be escaped. It contains HTML, a terminal escape sequence, a C1 control, a text
// direction override and a forged table row.
const MarkupError = "<b>x</b> \x1bc\u009b31m\u202e\tbad\r\nfake  idle"

// ForEachJobStore runs test twice: with the flags that select a cluster, and with the flags that select a SQL store.
func ForEachJobStore(t *testing.T, test func(t *testing.T, storeFlags []string)) {
	SkipIfShort(t, "waits for runners")
	t.Parallel()
	t.Run("raft", func(t *testing.T) { test(t, []string{"--addr", OpenSingleNode(t)}) })
	t.Run("sqlite", func(t *testing.T) { test(t, SQLiteFlags(t)) })
}

// RunJobs executes "raftlease jobs" with args, on the store that storeFlags select.
func RunJobs(t testing.TB, storeFlags []string, args ...string) Result {
	t.Helper()
	return Run(t, nil, slices.Concat([]string{"jobs"}, args, storeFlags)...)
}

// AwaitJobs repeats a "raftlease jobs" command until its output contains want, and returns the output. Runs of white
// space in the output count as one space.
func AwaitJobs(t testing.TB, storeFlags []string, want string, args ...string) string {
	t.Helper()
	var got Result
	found := false
	defer func() {
		if !found {
			t.Logf("the last output was:\n%s%s", got.Out, got.Err)
		}
	}()
	WaitUntil(t, fmt.Sprintf("jobs %v prints %q", args, want), func() bool {
		got = RunJobs(t, storeFlags, args...)
		found = strings.Contains(strings.Join(strings.Fields(got.Out), " "), want) && !strings.HasPrefix(got.Out, "No jobs")
		return found
	})
	return got.Out
}

// StartBillingJobs runs one job of each kind. The first run of billing/report fails. stop stops the jobs and returns
// the runner's log.
func StartBillingJobs(t *testing.T, backend cli.Store) (stop func() string) {
	var log strings.Builder
	runner := jobs.New(backend, jobs.Config{Replica: "web-1", TTL: time.Hour, Require: lease.Eventual, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	idle := func(ctx context.Context, _ *jobs.Run) error {
		<-ctx.Done()
		return nil
	}
	next := errors.New(MarkupError)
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
