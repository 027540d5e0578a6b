package main

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestRunCron_RejectsBadInput(t *testing.T) {
	for want, args := range map[string][]string{
		`--cron is "61 * * * *"`:             {"--cron", "61 * * * *"},
		`--cron is ""`:                       {"--cron", ""},
		"a quoted expression":                {"--cron", "30", "2", "a.txt", "b.txt"},
		`--zone is "Berlin", want an IANA`:   {"--cron", "@daily", "--zone", "Berlin"},
		"--attempts is 0, want 1 or more":    {"--cron", "@daily", "--attempts", "0"},
		"--catch-up is -1s":                  {"--cron", "@daily", "--catch-up", "-1s"},
		"--cron and --once cannot be used":   {"--cron", "@daily", "--once", "1h"},
		"--cron and --shards cannot be used": {"--cron", "@daily", "--shards", "x"},
		"--jitter is -1s":                    {"--cron", "@daily", "--jitter", "-1s"},
		"--shutdown-timeout is -1s":          {"--cron", "@daily", "--shutdown-timeout", "-1s"},
		"--shutdown-timeout requires --cron": {"--shutdown-timeout", "1m"},
		"--restartable requires --cron":      {"--restartable"},
		"--every-time requires --cron":       {"--every-time"},
		"--catch-up is required":             {"--cron", "@daily", "--every-time"},
		"--max-backoff requires --cron":      {"--max-backoff", "1m"},
		"--max-backoff is 10ms":              {"--cron", "@daily", "--max-backoff", "10ms"},
		"--backoff requires --cron":          {"--backoff", "1m"},
		"--backoff is -1s":                   {"--cron", "@daily", "--backoff", "-1s"},
		"at least --backoff (2m0s)":          {"--cron", "@daily", "--backoff", "2m", "--max-backoff", "1m"},
		"--jitter requires --cron":           {"--jitter", "1m"},
		`"0 9,17 * * *"`:                     {"--cron", "0 9, 17 * * *"},
		"--zone requires --cron":             {"--zone", "UTC"},
	} {
		runCLI(t, nil, append(append([]string{"run", "job"}, args...), "--", "true")...).want(t, exitUsage, want)
	}
}

func TestRunCron_RunsEachTimeOnceAndOutlivesFailures(t *testing.T) {
	forEachJobStore(t, func(t *testing.T, storeFlags []string) {
		args := append([]string{"tick", "--cron", "@every 1s"}, storeFlags...)
		args = append(args, "--", "sh", "-c", `echo "$RAFTLEASE_NAME $RAFTLEASE_ATTEMPT $RAFTLEASE_PERIOD_START/$RAFTLEASE_SCHEDULED_AT"; exit 3`)
		a, b := startRun(t, args...), startRun(t, args...)
		seen := map[string]bool{}
		for len(seen) < 3 {
			var got string
			select {
			case got = <-a.stdoutLines:
			case got = <-b.stdoutLines:
			case <-time.After(hangTimeout):
				t.Fatal("no run")
			}
			first, last, _ := strings.Cut(strings.TrimPrefix(got, "tick 1 "), "/")
			start, startErr := time.Parse(time.RFC3339, first)
			at, err := time.Parse(time.RFC3339, last)
			if errors.Join(startErr, err) != nil || !start.Before(at) || seen[got] {
				t.Fatalf("got %q after %v, want a new period", got, seen)
			}
			seen[got] = true
		}
		awaitJobs(t, storeFlags, "the program exited with code 3")
		for _, r := range []*cliProcess{a, b} {
			r.signal(syscall.SIGTERM)
			r.wantExit(exitOK)
		}
	})
}

func TestRunCron_RecordsTimeoutShutdownAndCrash(t *testing.T) {
	skipIfShort(t, "starts several commands")
	t.Parallel()
	addr := openSingleNode(t)
	storeFlags := []string{"--addr", addr}
	trigger := func(job string, flags ...string) *cliProcess {
		r := startRun(t, slices.Concat([]string{job, "--cron", "@yearly"}, storeFlags, flags, []string{"--", "sh", "-c", "sleep 1000 & echo $!; wait"})...)
		awaitJobs(t, storeFlags, job)
		runJobsCommand(t, storeFlags, "trigger", job).want(t, exitOK)
		return r
	}

	withGrowingLimit(t, 500*time.Millisecond, func(limit time.Duration) error { // the worker must start within --max
		job := "max-" + limit.String()
		r := trigger(job, "--max", limit.String())
		awaitJobs(t, storeFlags, "0 succeeded, 1 failed", "show", job)
		if guard := childOf(t, childOf(t, r.cmd.Process.Pid)); guard != 0 {
			t.Errorf("process %d of the run that exceeded --max is still there", guard)
		}
		r.signal(syscall.SIGTERM)
		got := r.wait().want(t, exitOK, "failed")
		wantPIDsDead(t, got.out)
		if got.out == "" {
			return errors.New("the worker did not start")
		}
		return nil
	})

	r := trigger("job")
	worker := r.readPID()
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK)
	waitForDeath(t, "the worker of the stopped command", worker)
	awaitJobs(t, storeFlags, "1 interrupted", "show", "job")

	r = trigger("job", "--every-time", "--catch-up", "1h")
	worker = r.readPID()
	awaitJobs(t, storeFlags, "Every time: yes", "show", "job")
	r.signal(syscall.SIGKILL)
	waitForDeath(t, "the worker of the killed command", worker)
	r.wantExit(-int(syscall.SIGKILL))
	// Break the lease instead of waiting for it to expire.
	runCLI(t, nil, "cluster", "break", "job", "--addr", addr, "--yes").want(t, exitOK)
	awaitJobs(t, storeFlags, "1 crashed", "show", "job")
}

func TestRunCron_BackoffDelaysTheSecondAttempt(t *testing.T) {
	skipIfShort(t, "starts a process")
	storeFlags := sqliteFlags(t)
	args := append([]string{"report", "--cron", "0 0 29 2 *", "--attempts", "2", "--backoff", "252h"}, storeFlags...)
	startRun(t, append(args, "--", "false")...)
	awaitJobs(t, storeFlags, "State: idle", "show", "report")
	runJobsCommand(t, storeFlags, "trigger", "report").want(t, exitOK)
	_, next, _ := strings.Cut(awaitJobs(t, storeFlags, "Next attempt:", "show", "report"), "Next attempt:")
	if !strings.Contains(next, "(in 10d") {
		t.Errorf("want an attempt in ten days:%s", next)
	}
}
