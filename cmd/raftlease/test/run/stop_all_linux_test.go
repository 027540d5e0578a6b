package run_test

// By default systemd sends its stop signal to every process of a unit. These tests send it to the command last, which is the
// worst order: the program has exited before the command knows of the stop.

import (
	"slices"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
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
			program := r.ReadPID()
			signalSupervisorsAndProgram(t, r, program, c.signal)
			waitForDeath(t, "the program", program)
			r.Signal(c.signal)
			r.WantExit(cli.ExitOK)
			wantCounts(t, clitest.OpenStore(t, storeFlags), job, 0, 1, 0)
		})
	}
}

func TestRunShards_AProgramThatExitsJustBeforeTheStopHasNotFailed(t *testing.T) {
	clitest.SkipIfShort(t, "waits for the shard to be assigned")
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	r := startRun(t, "--shards", "feed", "--count", "1", "--addr", addr, "--", "sh", "-c", exitOnStopScript, "0")
	program := r.ReadPID()
	if err := signalPID(program, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	waitForDeath(t, "the program", program)
	r.Signal(syscall.SIGTERM)
	r.WantExit(cli.ExitOK, "shard 0: stopped")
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
