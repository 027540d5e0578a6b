package run_test

// By default systemd sends its stop signal to every process of a unit. These tests send it to the command last, which is the
// worst order: the program has exited before the command knows of the stop.

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/program"
	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/jobs"
)

// exitOnStopScript prints its PID, and exits with the code $0 on a stop signal without having done its work.
const exitOnStopScript = `trap 'exit $0' INT TERM QUIT; echo $$; while :; do sleep 0.02; done`

// signalSupervisorsAndProgram sends s to the descendants of the command down to the program, oldest first.
func signalSupervisorsAndProgram(t *testing.T, r *clitest.Process, program int, s syscall.Signal) {
	t.Helper()
	for pid := r.Cmd.Process.Pid; pid != program; {
		pid = childOf(t, pid)
		if err := signalPID(pid, s); err != nil {
			t.Fatal(err)
		}
	}
}

// stopAfterProgram sends s to the command when the program has exited. The command waits only briefly for its own
// signal, so a machine that is too busy skips the test.
func stopAfterProgram(t *testing.T, r *clitest.Process, program int, s syscall.Signal) {
	t.Helper()
	signaled := time.Now()
	waitForDeath(t, "the program", program)
	r.Signal(s)
	gap := time.Since(signaled)
	r.WantExit(cli.ExitOK)
	if gap > 120*time.Millisecond {
		timing.Errorf(t, "the signals were %v apart", gap)
		t.SkipNow()
	}
}

func TestRunCron_AProgramThatTheStopSignalHasReachedIsInterrupted(t *testing.T) {
	clitest.SkipIfShort(t, "starts several commands")
	t.Parallel()
	storeFlags := []string{"--addr", clitest.OpenSingleNode(t)}
	for job, c := range map[string]struct {
		signal            syscall.Signal
		exitCode, timeout string
	}{
		"term":    {syscall.SIGTERM, "0", "1h"},
		"int":     {syscall.SIGINT, "0", "1h"},
		"quit":    {syscall.SIGQUIT, "0", "1h"},
		"error":   {syscall.SIGINT, "1", "1h"},
		"default": {syscall.SIGTERM, "0", "0"},
	} {
		t.Run(job, func(t *testing.T) {
			flags := []string{job, "--cron", "@yearly", "--shutdown-timeout", c.timeout}
			r := startRun(t, slices.Concat(flags, storeFlags, []string{"--", "sh", "-c", exitOnStopScript, c.exitCode})...)
			clitest.AwaitJobs(t, storeFlags, job, "show", job)
			clitest.RunJobs(t, storeFlags, "trigger", job).Want(t, cli.ExitOK)
			pid := r.ReadPID()
			signalSupervisorsAndProgram(t, r, pid, c.signal)
			stopAfterProgram(t, r, pid, c.signal)
			wantCounts(t, clitest.OpenStore(t, storeFlags), job, 0, 1, 0)
			status, err := jobs.Get(t.Context(), clitest.OpenStore(t, storeFlags), job)
			if want := program.InterruptedBy(c.signal).Error(); err != nil || status.LastFailure.Error != want {
				t.Errorf("the record has %+v, %v; want only %q", status.LastFailure, err, want)
			}
		})
	}
}

func TestRunShards_AProgramThatExitsJustBeforeTheStopHasNotFailed(t *testing.T) {
	clitest.SkipIfShort(t, "waits for the shard to be assigned")
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	r := startRun(t, "--shards", "feed", "--count", "1", "--addr", addr, "--", "sh", "-c", exitOnStopScript, "0")
	program := r.ReadPID()
	signalSupervisorsAndProgram(t, r, program, syscall.SIGTERM)
	stopAfterProgram(t, r, program, syscall.SIGTERM)
	if log := r.Stderr.String(); strings.Contains(log, "exited with code") {
		t.Errorf("the log has an exit code that is not the program's:\n%s", log)
	}
	wantCounts(t, clitest.OpenStore(t, []string{"--addr", addr}), "feed", 0, 0, 0)
}

// A false success would use up the slot.
func TestRun_AProgramThatTheStopSignalHasReachedIsInterrupted(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	r := startRun(t, "nightly", "--addr", addr, "--once", "2025-12-24", "--until-success", "--", "sh", "-c", exitOnStopScript, "0")
	signalSupervisorsAndProgram(t, r, r.ReadPID(), syscall.SIGTERM)
	r.WantExit(0)
	if got := historyOutcomes(t, addr, "nightly"); got != "interrupted" {
		t.Errorf("the outcome is %q, want interrupted", got)
	}
}
