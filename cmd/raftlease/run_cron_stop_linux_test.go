package main

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// startStoppableJob starts "run --cron" for a job that runs only when it is triggered. Its program prints its attempt and
// its PID, and succeeds on SIGUSR1.
func startStoppableJob(t *testing.T, addr, job string, flags ...string) *cliProcess {
	t.Helper()
	const script = `trap 'exit 0' USR1; echo "attempt $RAFTLEASE_ATTEMPT"; echo $$; while :; do sleep 0.05; done`
	return startRun(t, slices.Concat([]string{job, "--cron", "@yearly", "--addr", addr}, flags, []string{"--", "bash", "-c", script})...)
}

// triggerStoppableJob is like startStoppableJob, and also triggers a run. It returns the PID of the program.
func triggerStoppableJob(t *testing.T, addr, job string, flags ...string) (*cliProcess, int) {
	t.Helper()
	r := startStoppableJob(t, addr, job, flags...)
	awaitJobs(t, []string{"--addr", addr}, job, "show", job)
	runCLI(t, nil, "jobs", "trigger", job, "--addr", addr).want(t, exitOK)
	r.wantLine("attempt 1")
	return r, r.readPID()
}

func wantCounts(t *testing.T, backend store, job string, succeeded, interrupted, canceled uint64) {
	t.Helper()
	status, err := jobs.Get(t.Context(), backend, job)
	if c := status.Counts; err != nil || c.Succeeded != succeeded || c.Interrupted != interrupted || c.Canceled != canceled || c.Failed != 0 {
		t.Errorf("%s: %+v, %v; want %d succeeded, %d interrupted and %d canceled", job, c, err, succeeded, interrupted, canceled)
	}
}

func TestRunCron_ShutdownTimeoutLetsARunFinish(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	r, _ := triggerStoppableJob(t, addr, "job", "--shutdown-timeout", "1h")
	r.signal(syscall.SIGTERM)
	r.awaitStderr("waiting for the run to end")
	r.signal(syscall.SIGTERM) // a duplicate, as timeout(1) sends it
	r.signal(syscall.SIGUSR1)
	r.wantExit(exitOK)
	wantCounts(t, openStore(t, []string{"--addr", addr}), "job", 1, 0, 0)
}

// However the wait for a run ends, the run starts again on the next host as the same attempt.
func TestRunCron_RestartsAnInterruptedRun(t *testing.T) {
	skipIfShort(t, "starts several commands")
	t.Setenv(everySignalCountsVariable, "1")
	addr := openSingleNode(t)
	backend := openStore(t, []string{"--addr", addr})
	for job, c := range map[string]struct {
		timeout string
		endWait func(r *cliProcess, program int)
	}{
		"timeout":       {"1ms", func(*cliProcess, int) {}},
		"second-signal": {"1h", func(r *cliProcess, _ int) { r.signal(syscall.SIGTERM) }},
		"whole-cgroup":  {"1h", func(_ *cliProcess, program int) { _ = signalPID(program, syscall.SIGTERM) }},
	} {
		t.Run(job, func(t *testing.T) {
			first, program := triggerStoppableJob(t, addr, job, "--restartable", "--shutdown-timeout", c.timeout)
			first.signal(syscall.SIGTERM)
			if c.timeout == "1h" {
				first.awaitStderr("waiting for the run to end")
			}
			c.endWait(first, program)
			first.wantExit(exitOK, "run interrupted")

			second := startStoppableJob(t, addr, job, "--restartable", "--shutdown-timeout", "1h")
			second.wantLine("attempt 1")
			second.signal(syscall.SIGUSR1)
			second.signal(syscall.SIGTERM)
			second.wantExit(exitOK)
			wantCounts(t, backend, job, 1, 1, 0)
		})
	}
}

func TestRunCron_CancelEndsTheProgram(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	backend := openStore(t, []string{"--addr", addr})
	r, program := triggerStoppableJob(t, addr, "job", "--attempts", "3", "--restartable")
	if err := jobs.Cancel(t.Context(), backend, "job"); err != nil {
		t.Fatal(err)
	}
	waitForDeath(t, "the canceled program", program)
	awaitJobs(t, []string{"--addr", addr}, `"canceled": 1`, "-o", "json")
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK, "run canceled", "the program exited with code 143")
	wantCounts(t, backend, "job", 0, 0, 1)
	if status, err := jobs.Get(t.Context(), backend, "job"); err != nil || !status.RetryAt.IsZero() {
		t.Errorf("another attempt is due at %v; error: %v", status.RetryAt, err)
	}
}

func TestRunCron_JitterDelaysTheNextRun(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	r := startStoppableJob(t, addr, "job", "--jitter", "1h")
	awaitJobs(t, []string{"--addr", addr}, "job", "show", "job")
	status, err := jobs.Get(t.Context(), openStore(t, []string{"--addr", addr}), "job")
	if offset := status.Next.Sub(time.Date(status.Next.Year(), 1, 1, 0, 0, 0, 0, time.UTC)); err != nil || offset <= 0 || offset >= time.Hour {
		t.Errorf("the next run is at %v, want one in the first hour of a year; error: %v", status.Next, err)
	}
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK)
}
