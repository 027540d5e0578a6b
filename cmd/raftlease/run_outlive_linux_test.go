package main

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// scatteredProcessesScript is a bash script that starts three processes which ignore SIGTERM, and prints their PIDs.
// One is in the program's process group, one is in its own session, and one is an orphan.
const scatteredProcessesScript = `trap '' TERM
sleep 1000 & echo $!
read pid < <(exec setsid sh -c 'echo $$; exec sleep 1000'); echo $pid
echo $(setsid sh -c 'echo $$; exec sleep 1000 >/dev/null' &)
`

// Whichever process of the command is killed, the program and all its descendants have exited before another owner gets
// the lease. The TTL is an hour, so an expiry cannot be what stopped the program.
func TestRun_NothingOutlivesTheLease(t *testing.T) {
	addr := openSingleNode(t)
	signalKeeper := func(t *testing.T, r *cliProcess, s syscall.Signal) {
		if err := signalPID(childOf(t, r.cmd.Process.Pid), s); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		disturb  func(*testing.T, *cliProcess)
		code     int
		released bool
	}{
		"the command is killed":    {func(_ *testing.T, r *cliProcess) { r.signal(syscall.SIGKILL) }, -int(syscall.SIGKILL), true},
		"the command gets SIGTERM": {func(_ *testing.T, r *cliProcess) { r.signal(syscall.SIGTERM) }, 128 + 9, true},
		"the keeper is killed":     {func(t *testing.T, r *cliProcess) { signalKeeper(t, r, syscall.SIGKILL) }, exitLost, false},
		"the keeper ignores its own SIGTERM": {func(t *testing.T, r *cliProcess) {
			signalKeeper(t, r, syscall.SIGTERM)
			r.signal(syscall.SIGUSR1)
			r.wantLine("usr1") // the keeper still forwards signals, and has not forwarded SIGTERM
			r.signal(syscall.SIGTERM)
		}, 128 + 9, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const loop = `trap 'echo term' TERM; trap 'echo usr1' USR1; echo ready; while :; do sleep 0.02; done`
			job := strings.ReplaceAll(name, " ", "-")
			r := startRun(t, job, "--addr", addr, "--grace", "100ms", "--", "bash", "-c", scatteredProcessesScript+loop)
			pids := []int{r.readPID(), r.readPID(), r.readPID()}
			r.wantLine("ready")
			if slices.ContainsFunc(pids, func(pid int) bool { return !isAlive(pid) }) {
				t.Fatalf("one of the processes %v exited prematurely", pids)
			}
			c.disturb(t, r)
			next := []string{"acquire", job, "--addr", addr, "--owner", "next"}
			if c.released {
				runCLI(t, nil, append(next, "--wait", "1h")...).want(t, exitOK)
			} else {
				waitForDeath(t, "the command", r.cmd.Process.Pid)
				runCLI(t, nil, next...).want(t, exitHeld)
			}
			if slices.ContainsFunc(pids, isAlive) {
				t.Fatalf("one of the processes %v is still running", pids)
			}
			r.wantExit(c.code)
		})
	}
}

// The kernel kills a frozen keeper, and the front then kills the program and all its descendants.
// TestProgram_StopsBeforeTheDeadline checks that the kill timer is set to a time before the deadline.
func TestRun_NothingOutlivesAFrozenKeeper(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	withGrowingLimit(t, time.Second, func(ttl time.Duration) error {
		const freeze = `kill -STOP $PPID; echo frozen; exec sleep 1000`
		got := startRun(t, "job", "--addr", addr, "--ttl", ttl.String(), "--", "bash", "-c", scatteredProcessesScript+freeze).wait()
		wantPIDsDead(t, got.out)
		if !strings.HasSuffix(got.out, "frozen\n") {
			return fmt.Errorf("the program did not freeze the keeper; stderr: %s", got.err)
		}
		got.want(t, exitLost, keeperKilledMessage)
		return nil
	})
}

// The kill timer is armed before the program starts. Otherwise a keeper that is frozen just as the program starts would
// never be killed, and the program would run forever. The test runs ten commands at once to make that timing likely.
func TestRun_KeeperFrozenAsTheProgramStarts(t *testing.T) {
	skipIfShort(t, "waits for the kill timer")
	t.Parallel()
	addr := openSingleNode(t)
	var commands []*cliProcess
	for i := range 10 {
		commands = append(commands, startRun(t, fmt.Sprint("job-", i), "--addr", addr, "--ttl", "2s", "--", "sh", "-c", "kill -STOP $PPID; exec sleep 1000"))
	}
	for _, r := range commands {
		r.wantExit(exitLost)
	}
}

// The command names the background processes that it kills when the program exits, and is silent if there are none.
func TestRun_ReportsKilledBackgroundProcesses(t *testing.T) {
	skipIfShort(t, "starts several commands")
	t.Parallel()
	addr := openSingleNode(t)
	const script = `sleep 1000 & until [ "$(cat /proc/$!/comm)" = sleep ]; do :; done; echo $!`
	const message = `killed the background processes that the program left behind (to let them finish, end the script with "wait"): ["sleep"]`
	got := startRun(t, "plain", "--addr", addr, "--", "sh", "-c", script).wait().want(t, exitOK, message)
	wantPIDsDead(t, got.out)

	if got := startRun(t, "waits", "--addr", addr, "--", "sh", "-c", "true & wait").wait().want(t, exitOK); got.err != "" {
		t.Errorf("a program that leaves nothing behind causes %q", got.err)
	}

	guarded := startRun(t, "guarded", "--cron", "@every 1s", "--addr", addr, "--", "sh", "-c", script)
	guarded.readPID()
	guarded.readPID() // the first run has ended
	guarded.signal(syscall.SIGTERM)
	guarded.wantExit(exitOK, message)
}
