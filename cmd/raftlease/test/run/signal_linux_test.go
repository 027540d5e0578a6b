package run_test

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// serverWithWorkerScript imitates a server that handles signals itself. It has a worker process that any signal would
// kill.
const serverWithWorkerScript = `sleep 1000 & worker=$!
trap 'sleep 0.2; kill -0 $worker && ! grep -q "^State:.*Z" /proc/$worker/status && echo worker lives' HUP USR1 TERM
echo ready; while :; do sleep 0.02; done`

func TestRun_SignalsReachOnlyTheProgram(t *testing.T) {
	clitest.SkipIfShort(t, "waits for grace periods")
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	r := startRun(t, "job", "--addr", addr, "--", "sh", "-c", serverWithWorkerScript)
	r.WantLine("ready")
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGTERM} {
		r.Signal(s)
		r.WantLine("worker lives")
	}
	r.Signal(syscall.SIGKILL)
	r.WantExit(-int(syscall.SIGKILL))

	r = startRun(t, "--shards", "parts", "--count", "1", "--grace", "100ms", "--addr", addr, "--", "sh", "-c", serverWithWorkerScript)
	r.WantLine("ready")
	r.Signal(syscall.SIGHUP)
	r.WantLine("worker lives")
	r.Signal(syscall.SIGTERM)
	r.WantExit(cli.ExitOK)
}

// The --on-lost command also runs after both the front and the keeper were frozen, as in a paused container. The front
// kills the program's descendants when it resumes.
func TestRun_OnLostAfterAFreeze(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	onLost := clitest.WriteTempFile(t, "on-lost", `echo "$RAFTLEASE_NAME $RAFTLEASE_TOKEN"`, 0o600)
	clitest.WithGrowingLimit(t, time.Second, func(ttl time.Duration) error {
		const script = `sleep 1000 & echo $RAFTLEASE_TOKEN $PPID $$ $!; kill -STOP ` + frontPIDExpression + ` $PPID; exec sleep 1000`
		r := startRun(t, "jöb", "--addr", addr, "--ttl", ttl.String(), "--on-lost", "sh "+onLost, "--", "sh", "-c", script)
		var token, keeper, program, child int
		_, err := fmt.Sscan(r.ReadLine(), &token, &keeper, &program, &child)
		if err == nil {
			waitForDeath(t, "the frozen keeper", keeper)
			waitForDeath(t, "the program", program) // a slow one could otherwise freeze the front after SIGCONT
		}
		r.Signal(syscall.SIGCONT)
		got := r.Wait()
		if err := errors.Join(err, got.CheckExit(cli.ExitLost, keeperKilledMessage)); err != nil {
			return err
		}
		if want := fmt.Sprintln("jöb", token); got.Out != want {
			t.Errorf("--on-lost wrote %q, want %q", got.Out, want)
		}
		wantPIDsDead(t, fmt.Sprint(child))
		return nil
	})
}

// A signal ends the wait for the lease even if no member responds. TestProgram_AbandonsTheWait checks that the command
// does not wait for the release to time out.
func TestRun_SignalEndsTheWaitWhileMembersAreFrozen(t *testing.T) {
	t.Parallel()
	addr, node := clitest.StartNode(t)
	clitest.MustAcquire(t, map[string]string{"RAFTLEASE_ADDR": addr}, "job", "another")
	r := startRun(t, "job", "--addr", addr, "--owner", "me", "--", "true")
	clitest.WaitForWaiter(t, addr, "job", "me/")
	node.Freeze()
	r.Signal(syscall.SIGTERM)
	r.WantExit(-int(syscall.SIGTERM), "interrupted")
}
