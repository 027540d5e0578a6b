package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/test/loopback"
)

// stubbornScript starts a child process and prints its PID. Neither of them exits on SIGTERM.
const stubbornScript = `trap 'echo term' TERM; (trap '' TERM; exec sleep 1000) & echo $!; while :; do sleep 0.02; done`

func TestRun_PassesExitCodeThrough(t *testing.T) {
	addr := openSingleNode(t)
	for script, code := range map[string]int{"exit 0": 0, "exit 7": 7, "exit 75": 75, "kill -9 $$": 128 + 9} {
		r := startCLI(t, "run", "job", "--addr", addr, "--", "sh", "-c", script)
		r.wantExit(code)
		if s := r.stderr.String(); s != "" {
			t.Errorf("%s: stderr %q, want only the program's output", script, s)
		}
	}
	r := startCLI(t, "run", "job", "--addr", addr, "--owner", "me", "--", "sh", "-c",
		`echo $RAFTLEASE_NAME ${RAFTLEASE_OWNER%/*} $RAFTLEASE_TOKEN; `+os.Args[0]+` put job --addr `+addr+` --data checkpoint`)
	token := strings.TrimPrefix(r.readLine(), "job me ")
	r.wantLine(`Stored 10 bytes in lease "job" with token ` + token + ".")
	r.wantExit(0)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	runCLI(t, env, "acquire", "job", "--owner", "another", "--ttl", "1h").want(t, exitOK) // it was released
	startCLI(t, "run", "job", "--addr", addr, "--no-wait", "--", "true").wantExit(exitHeld, `held by "another"`)
	startCLI(t, "run", "job", "--addr", addr, "--wait", "300ms", "--", "true").wantExit(exitHeld, `held by "another"`)
	startCLI(t, "run", "free", "--addr", loopback.Addr(t), "--ttl", "1s", "--no-wait", "--", "true").wantExit(exitUnavailable)
}

func TestRun_ValidatesBeforeAcquiring(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": loopback.Addr(t)} // the command must fail before it connects
	for want, args := range map[string][]string{
		"NAME":                 {"run", "--", "true"},
		"--, then the program": {"run", "job", "true"},
		"--ttl":                {"run", "job", "--ttl", "0s", "--", "true"},
		"--grace":              {"run", "job", "--grace", "-1s", "--", "true"},
		"wait":                 {"run", "job", "--wait", "1s", "--no-wait", "--", "true"},
		"--to":                 {"handover", "job"},
		"--wait is 0s":         {"handover", "job", "--to", "b", "--wait", "0s"},
		`NAME is "x\ty", want`: {"handover", "x\ty", "--to", "b"},
	} {
		runCLI(t, env, args...).want(t, exitUsage, want)
	}
	runCLI(t, env, "run", "job", "--", "no-such-program").want(t, exitNotFound, "no-such-program")
	runCLI(t, env, "run", "job", "--", "./no-such-program").want(t, exitNotFound, "no-such-program")
	runCLI(t, env, "run", "job", "--", os.DevNull).want(t, exitNotRunnable, os.DevNull)
	runCLI(t, env, "run", "job", "--on-lost", "no-such-command x", "--", "true").want(t, exitNotFound, "no-such-command")
}

func TestRun_ForwardsSignals(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGUSR1} {
		r := startCLI(t, "run", "job", "--addr", addr, "--", "sh", "-c",
			fmt.Sprintf(`trap 'echo got; exit 3' %d; echo ready; while :; do sleep 0.02; done`, s))
		r.wantLine("ready")
		r.signal(s)
		r.wantLine("got")
		r.wantExit(3)
	}
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	runCLI(t, env, "acquire", "job", "--owner", "another", "--ttl", "1h").want(t, exitOK)
	r := startCLI(t, "run", "job", "--addr", addr, "--owner", "waiter", "--", "true")
	for runCLI(t, env, "handover", "job", "--to", "waiter", "--wait", "1s").code == exitUsage {
	}
	r.signal(syscall.SIGTERM)
	r.wantExit(-int(syscall.SIGTERM), "interrupted") // systemd does not count this as a failure
}

// The command behaves like env or nice. systemd treats death by SIGTERM as a stop, but exit code 143 as a
// failure.
func TestRun_EndsByTheSignalThatEndedItsProgram(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		r := startCLI(t, "run", "job", "--addr", addr, "--", "sh", "-c", "echo ready; exec sleep 1000")
		r.wantLine("ready")
		r.signal(s)
		r.wantExit(-int(s))
	}
}

// A closed stderr, as after "2>&1 | head", ends neither the wait nor the program.
func TestRun_SurvivesClosedStderr(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	token := mustAcquire(t, env, "job", "another")
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	read.Close()
	defer write.Close()
	cmd := newProcess(t, "run", "job", "--addr", addr, "--owner", "me", "--", "true")
	cmd.Stderr = write
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// By then it has reported the wait on stderr.
	for !strings.Contains(runCLI(t, env, "waiters", "job").want(t, exitOK).out, "me/") {
	}
	runCLI(t, env, "release", "job", "--owner", "another", "--token", token).want(t, exitOK)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// The processes in the program's group are killed when it exits, because the lease is then released.
func TestRun_KillsLeftoverProcesses(t *testing.T) {
	t.Parallel()
	r := startCLI(t, "run", "job", "--addr", openSingleNode(t), "--", "sh", "-c", "sleep 1000 & echo $!")
	grandchild := r.readPID()
	r.wantExit(0)
	if isAlive(grandchild) {
		t.Error("a process of the group outlives the program")
	}
}

// The program does not outlive the process that holds its lease.
func TestRun_DiesWithItsParent(t *testing.T) {
	t.Parallel()
	r := startCLI(t, "run", "job", "--addr", openSingleNode(t), "--", "sh", "-c", "echo $$; while :; do sleep 0.02; done")
	child := r.readPID()
	r.signal(syscall.SIGKILL)
	waitForDeath(t, "the program", child)
}

// Case 30 (G4): an operator breaks the lease. The program gets SIGTERM, and SIGKILL before the grant's deadline.
// No process of its group survives.
func TestRun_StopsProgramWhenLeaseIsBroken(t *testing.T) {
	const ttl = 6 * time.Second
	addr, node, _ := startNode(t)
	onLostMarker := filepath.Join(t.TempDir(), "told")
	r := startCLI(t, "run", "job", "--addr", addr, "--ttl", ttl.String(), "--grace", "1s",
		"--on-lost", "touch "+onLostMarker, "--", "sh", "-c", stubbornScript)
	grandchild := r.readPID()
	broken := time.Now()
	runCLI(t, nil, "--addr", addr, "cluster", "break", "job", "--yes").want(t, exitOK)
	r.wantLine("term")
	if _, err := os.Stat(onLostMarker); err == nil {
		t.Error("--on-lost ran while the program was still running")
	}
	waitForDeath(t, "a process of the group", grandchild)
	if d := time.Since(broken); d >= ttl {
		t.Errorf("ended %v after the break, want before the deadline", d)
	}
	r.wantExit(exitLost, "broken")
	if _, err := os.Stat(onLostMarker); err != nil {
		t.Errorf("--on-lost did not run: %v", err)
	}
	_ = node.Process.Kill()
	_ = node.Wait()
}

// Case 30 (G4): the cluster stops responding. The local clock stops the program.
func TestRun_StopsProgramWhenClusterIsUnreachable(t *testing.T) {
	const ttl = 6 * time.Second
	addr, node, _ := startNode(t)
	r := startCLI(t, "run", "job", "--addr", addr, "--ttl", ttl.String(), "--grace", "2s", "--", "sh", "-c", stubbornScript)
	grandchild := r.readPID()
	if err := node.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	cut := time.Now()
	r.wantLine("term")
	termed := time.Now()
	waitForDeath(t, "a process of the group", grandchild)
	if d := time.Since(cut); d >= ttl {
		t.Errorf("ended %v after the cut, want before the deadline", d)
	}
	if d := time.Since(termed); d < time.Second {
		t.Errorf("killed %v after TERM, want time to stop", d)
	}
	r.wantExit(exitLost, "expired", "jeopardy")
	_ = node.Process.Kill()
	_ = node.Wait()
}

// G1: when two commands have the same --owner, only one of them gets the lease.
func TestRun_SameOwnerFlagIsStillExclusive(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	job := func(args ...string) *cliProcess {
		return startCLI(t, append([]string{"run", "job", "--addr", addr, "--owner", "host-1"}, args...)...)
	}
	first := job("--", "sh", "-c", "echo begins; exec sleep 1000")
	first.wantLine("begins")
	job("--no-wait", "--", "true").wantExit(exitHeld, `held by "host-1/`)
	first.signal(syscall.SIGTERM)
	first.wantExit(-int(syscall.SIGTERM))
}

func TestRun_HandsOver(t *testing.T) {
	addr := openSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	job := func(owner, script string) *cliProcess {
		return startCLI(t, "run", "job", "--addr", addr, "--ttl", "3s", "--grace", "1s", "--owner", owner, "--", "sh", "-c", script)
	}
	a := job("a", `trap 'echo asked; exit 4' TERM; echo begins; while :; do sleep 0.02; done`)
	a.wantLine("begins")
	runCLI(t, env, "handover", "job", "--to", "b").want(t, exitUsage, "waiting for this lease")
	b := job("b", "echo $RAFTLEASE_TOKEN; "+stubbornScript)
	var done result
	for done = runCLI(t, env, "handover", "job", "--to", "b", "-o", "json"); done.code == exitUsage; {
		done = runCLI(t, env, "handover", "job", "--to", "b", "-o", "json") // b is not waiting yet
	}
	if got := done.want(t, exitOK).json(t); !strings.HasPrefix(fmt.Sprint(got["owner"]), "b/") || fmt.Sprintf("%.0f", got["token"]) != b.readLine() {
		t.Errorf("handover: %v, want the token of b", got)
	}
	a.wantLine("asked")
	a.wantExit(4, `handed over to "b/`)

	b.readPID() // it ignores SIGTERM, and is killed after the grace period
	c := job("c", "echo begins")
	for done.code = exitUsage; done.code == exitUsage; {
		done = runCLI(t, env, "handover", "job", "--to", "c")
	}
	done.want(t, exitOK)
	b.wantLine("term")
	b.wantExit(128+9, `handed over to "c/`)
	c.wantLine("begins")
	c.wantExit(0)
}
