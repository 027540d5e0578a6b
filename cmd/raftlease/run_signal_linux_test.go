package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// masterScript is a server that handles signals itself. Any signal would kill its worker.
const masterScript = `sleep 1000 & worker=$!
trap 'sleep 0.2; kill -0 $worker && ! grep -q "^State:.*Z" /proc/$worker/status && echo worker lives' HUP USR1 TERM
echo ready; while :; do sleep 0.02; done`

func TestRun_SignalsReachOnlyTheProgram(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	r := startCLI(t, "run", "job", "--addr", addr, "--grace", "1m", "--", "sh", "-c", masterScript)
	r.wantLine("ready")
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGTERM} {
		r.signal(s)
		r.wantLine("worker lives")
	}
	r.signal(syscall.SIGKILL)
	r.wantExit(-int(syscall.SIGKILL))

	r = startCLI(t, "run", "--shards", "parts", "--count", "1", "--ttl", "5s", "--grace", "100ms", "--addr", addr, "--", "sh", "-c", masterScript)
	r.wantLine("ready")
	r.signal(syscall.SIGHUP)
	r.wantLine("worker lives")
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK)
}

func TestRun_OnLostAfterAFreeze(t *testing.T) {
	t.Parallel()
	addr, dir := openSingleNode(t), t.TempDir()
	script, report := filepath.Join(dir, "on-lost"), filepath.Join(dir, "report")
	if err := os.WriteFile(script, []byte(`echo "$RAFTLEASE_NAME $RAFTLEASE_TOKEN" >>`+report), 0o600); err != nil {
		t.Fatal(err)
	}
	r := startCLI(t, "run", "jöb", "--addr", addr, "--ttl", "3s", "--on-lost", "sh "+script, "--", "sh", "-c", "echo $RAFTLEASE_TOKEN; exec sleep 1000")
	token := r.readLine()
	keeper := childOf(t, r.cmd.Process.Pid)
	r.signal(syscall.SIGSTOP)
	if err := syscall.Kill(keeper, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	waitForDeath(t, "the frozen keeper", keeper)
	r.signal(syscall.SIGCONT)
	r.wantExit(exitLost)
	if got, err := os.ReadFile(report); string(got) != "jöb "+token+"\n" {
		t.Errorf("--on-lost wrote %q, %v; want the name and token once", got, err)
	}
}

func TestRun_SignalEndsTheWaitWhileMembersAreFrozen(t *testing.T) {
	addr, node, _ := startNode(t)
	defer func() {
		_ = node.Process.Kill()
		_ = node.Wait()
	}()
	runCLI(t, nil, "acquire", "job", "--addr", addr, "--owner", "another", "--ttl", "1h").want(t, exitOK)
	r := startCLI(t, "run", "job", "--addr", addr, "--owner", "me", "--", "true")
	for !strings.Contains(runCLI(t, nil, "waiters", "job", "--addr", addr).want(t, exitOK).out, "me/") {
	}
	if err := node.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	r.signal(syscall.SIGTERM)
	r.wantExit(-int(syscall.SIGTERM), "interrupted")
	if d := time.Since(began); d >= 5*time.Second {
		t.Errorf("ended after %v, want less than the release timeout", d)
	}
}
