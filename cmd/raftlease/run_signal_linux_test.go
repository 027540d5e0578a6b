package main

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"
)

// serverWithWorkerScript imitates a server that handles signals itself. It has a worker process that any signal would
// kill.
const serverWithWorkerScript = `sleep 1000 & worker=$!
trap 'sleep 0.2; kill -0 $worker && ! grep -q "^State:.*Z" /proc/$worker/status && echo worker lives' HUP USR1 TERM
echo ready; while :; do sleep 0.02; done`

func TestRun_SignalsReachOnlyTheProgram(t *testing.T) {
	skipIfShort(t, "waits for grace periods")
	t.Parallel()
	addr := openSingleNode(t)
	r := startRun(t, "job", "--addr", addr, "--", "sh", "-c", serverWithWorkerScript)
	r.wantLine("ready")
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGTERM} {
		r.signal(s)
		r.wantLine("worker lives")
	}
	r.signal(syscall.SIGKILL)
	r.wantExit(-int(syscall.SIGKILL))

	r = startRun(t, "--shards", "parts", "--count", "1", "--grace", "100ms", "--addr", addr, "--", "sh", "-c", serverWithWorkerScript)
	r.wantLine("ready")
	r.signal(syscall.SIGHUP)
	r.wantLine("worker lives")
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK)
}

// The --on-lost command also runs after both the front and the keeper were frozen, as in a paused container.
func TestRun_OnLostAfterAFreeze(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	onLost := writeTempFile(t, "on-lost", `echo "$RAFTLEASE_NAME $RAFTLEASE_TOKEN"`, 0o600)
	withGrowingLimit(t, time.Second, func(ttl time.Duration) error {
		const script = `echo $RAFTLEASE_TOKEN $PPID; kill -STOP ` + frontPIDExpression + ` $PPID; exec sleep 1000`
		r := startRun(t, "jöb", "--addr", addr, "--ttl", ttl.String(), "--on-lost", "sh "+onLost, "--", "sh", "-c", script)
		var token, keeper int
		_, err := fmt.Sscan(r.readLine(), &token, &keeper)
		if err == nil {
			waitForDeath(t, "the frozen keeper", keeper)
		}
		r.signal(syscall.SIGCONT)
		got := r.wait()
		if err := errors.Join(err, got.checkExit(exitLost, keeperKilledMessage)); err != nil {
			return err
		}
		if want := fmt.Sprintln("jöb", token); got.out != want {
			t.Errorf("--on-lost wrote %q, want %q", got.out, want)
		}
		return nil
	})
}

// A signal ends the wait for the lease even if no member responds. TestProgram_AbandonsTheWait checks that the command
// does not wait for the release to time out.
func TestRun_SignalEndsTheWaitWhileMembersAreFrozen(t *testing.T) {
	t.Parallel()
	addr, node := startNode(t)
	mustAcquire(t, map[string]string{"RAFTLEASE_ADDR": addr}, "job", "another")
	r := startRun(t, "job", "--addr", addr, "--owner", "me", "--", "true")
	waitForWaiter(t, addr, "job", "me/")
	node.Freeze()
	r.signal(syscall.SIGTERM)
	r.wantExit(-int(syscall.SIGTERM), "interrupted")
}
