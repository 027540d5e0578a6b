package run_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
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
	addr := clitest.OpenSingleNode(t)
	signalKeeper := func(t *testing.T, r *clitest.Process, s syscall.Signal) {
		if err := signalPID(childOf(t, r.Cmd.Process.Pid), s); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		disturb  func(*testing.T, *clitest.Process)
		code     int
		released bool
	}{
		"the command is killed":    {func(_ *testing.T, r *clitest.Process) { r.Signal(syscall.SIGKILL) }, -int(syscall.SIGKILL), true},
		"the command gets SIGTERM": {func(_ *testing.T, r *clitest.Process) { r.Signal(syscall.SIGTERM) }, 128 + 9, true},
		"the keeper is killed":     {func(t *testing.T, r *clitest.Process) { signalKeeper(t, r, syscall.SIGKILL) }, cli.ExitLost, false},
		"the keeper ignores its own SIGTERM": {func(t *testing.T, r *clitest.Process) {
			signalKeeper(t, r, syscall.SIGTERM)
			r.Signal(syscall.SIGUSR1)
			r.WantLine("usr1") // the keeper still forwards signals, and has not forwarded SIGTERM
			r.Signal(syscall.SIGTERM)
		}, 128 + 9, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const loop = `trap 'echo term' TERM; trap 'echo usr1' USR1; echo ready; while :; do sleep 0.02; done`
			job := strings.ReplaceAll(name, " ", "-")
			r := startRun(t, job, "--addr", addr, "--grace", "100ms", "--", "bash", "-c", scatteredProcessesScript+loop)
			pids := []int{r.ReadPID(), r.ReadPID(), r.ReadPID()}
			r.WantLine("ready")
			if slices.ContainsFunc(pids, func(pid int) bool { return !clitest.IsAlive(pid) }) {
				t.Fatalf("one of the processes %v exited prematurely", pids)
			}
			c.disturb(t, r)
			next := []string{"acquire", job, "--addr", addr, "--owner", "next"}
			if c.released {
				clitest.Run(t, nil, append(next, "--wait", "1h")...).Want(t, cli.ExitOK)
			} else {
				waitForDeath(t, "the command", r.Cmd.Process.Pid)
				clitest.Run(t, nil, next...).Want(t, cli.ExitHeld)
			}
			if slices.ContainsFunc(pids, clitest.IsAlive) {
				t.Fatalf("one of the processes %v is still running", pids)
			}
			r.WantExit(c.code)
		})
	}
}

// The kernel kills a frozen keeper, and the front then kills the program and all its descendants.
// TestProgram_StopsBeforeTheDeadline checks that the kill timer is set to a time before the deadline.
func TestRun_NothingOutlivesAFrozenKeeper(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	clitest.WithGrowingLimit(t, time.Second, func(ttl time.Duration) error {
		const freeze = `kill -STOP $PPID; echo frozen; exec sleep 1000`
		got := startRun(t, "job", "--addr", addr, "--ttl", ttl.String(), "--", "bash", "-c", scatteredProcessesScript+freeze).Wait()
		wantPIDsDead(t, got.Out)
		if !strings.HasSuffix(got.Out, "frozen\n") {
			return fmt.Errorf("the program did not freeze the keeper; stderr: %s", got.Err)
		}
		got.Want(t, cli.ExitLost, keeperKilledMessage)
		return nil
	})
}

// The kill timer is armed before the program starts. Otherwise a keeper that is frozen just as the program starts would
// never be killed, and the program would run forever. The test runs ten commands at once to make that timing likely.
func TestRun_KeeperFrozenAsTheProgramStarts(t *testing.T) {
	clitest.SkipIfShort(t, "waits for the kill timer")
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	var commands []*clitest.Process
	for i := range 10 {
		commands = append(commands, startRun(t, fmt.Sprint("job-", i), "--addr", addr, "--ttl", "2s", "--", "sh", "-c", "kill -STOP $PPID; exec sleep 1000"))
	}
	for _, r := range commands {
		r.WantExit(cli.ExitLost)
	}
}

// The command names the background processes that it kills when the program exits, and is silent if there are none.
func TestRun_ReportsKilledBackgroundProcesses(t *testing.T) {
	clitest.SkipIfShort(t, "starts several commands")
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	const script = `sleep 1000 & until [ "$(cat /proc/$!/comm)" = sleep ]; do :; done; echo $!`
	const message = `killed the background processes that the program left behind (to let them finish, end the script with "wait"): ["sleep"]`
	got := startRun(t, "plain", "--addr", addr, "--", "sh", "-c", script).Wait().Want(t, cli.ExitOK, message)
	wantPIDsDead(t, got.Out)

	if got := startRun(t, "waits", "--addr", addr, "--", "sh", "-c", "true & wait").Wait().Want(t, cli.ExitOK); got.Err != "" {
		t.Errorf("a program that leaves nothing behind causes %q", got.Err)
	}

	guarded := startRun(t, "guarded", "--cron", "@every 1s", "--addr", addr, "--", "sh", "-c", script)
	guarded.ReadPID()
	guarded.ReadPID() // the first run has ended
	guarded.Signal(syscall.SIGTERM)
	guarded.WantExit(cli.ExitOK, message)
}
