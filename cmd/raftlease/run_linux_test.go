package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/test/loopback"
)

// ran is a command that runs as a process of its own.
type ran struct {
	t     testing.TB
	cmd   *exec.Cmd
	lines chan string // of stdout
	errs  strings.Builder
}

// background starts a command line of this program as a process.
func background(t testing.TB, args ...string) *ran {
	t.Helper()
	r := &ran{t: t, cmd: start(t, args...), lines: make(chan string, 100)}
	out, err := r.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	r.cmd.Stderr = &r.errs
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // until nobody has stdout any more
		defer close(r.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			r.lines <- s.Text()
		}
	}()
	return r
}

// line waits for the next line of stdout, "" when it has ended.
func (r *ran) line() string {
	r.t.Helper()
	select {
	case l := <-r.lines:
		return l
	case <-time.After(patience):
		r.t.Fatal("no line on stdout")
		return ""
	}
}

// says waits for a line of stdout.
func (r *ran) says(want string) {
	r.t.Helper()
	if got := r.line(); got != want {
		r.t.Errorf("stdout has %q, want %q", got, want)
	}
}

// process waits for a line with the number of a process.
func (r *ran) process() int {
	r.t.Helper()
	pid, err := strconv.Atoi(r.line())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		if alive(pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	return pid
}

func (r *ran) signal(s syscall.Signal) {
	r.t.Helper()
	if err := r.cmd.Process.Signal(s); err != nil {
		r.t.Fatal(err)
	}
}

// ends waits for the end, and checks the exit code, or the negative number of the signal, and what
// stderr says.
func (r *ran) ends(code int, stderr ...string) {
	r.t.Helper()
	for l := range r.lines {
		r.t.Logf("stdout: %s", l)
	}
	_ = r.cmd.Wait() // the code tells
	got := r.cmd.ProcessState.ExitCode()
	if s := r.cmd.ProcessState.Sys().(syscall.WaitStatus); s.Signaled() {
		got = -int(s.Signal())
	}
	result{code: got, err: r.errs.String()}.want(r.t, code, stderr...)
}

// alive reports whether a process runs. One that nobody has reaped does not.
func alive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, state, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(state, "Z")
}

// dies waits for the end of a process.
func dies(t testing.TB, what string, pid int) {
	t.Helper()
	for end := time.Now().Add(patience); alive(pid); <-time.After(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s still runs", what)
		}
	}
}

// stubborn starts a process and tells its number; both do not stop on TERM.
const stubborn = `trap 'echo term' TERM; (trap '' TERM; exec sleep 1000) & echo $!; while :; do sleep 0.02; done`

func TestRun_PassesTheCodeThrough(t *testing.T) {
	addr := oneNode(t)
	for script, code := range map[string]int{"exit 0": 0, "exit 7": 7, "exit 75": 75, "kill -9 $$": 128 + 9} {
		r := background(t, "run", "job", "--addr", addr, "--", "sh", "-c", script)
		r.ends(code)
		if s := r.errs.String(); s != "" {
			t.Errorf("%s: stderr %q, want that of the program alone", script, s)
		}
	}
	r := background(t, "run", "job", "--addr", addr, "--owner", "me", "--", "sh", "-c",
		`echo $RAFTLEASE_NAME ${RAFTLEASE_OWNER%/*} $RAFTLEASE_TOKEN; `+os.Args[0]+` put job --addr `+addr+` --data checkpoint`)
	token := strings.TrimPrefix(r.line(), "job me ")
	r.says(`Stored 10 bytes in lease "job" with token ` + token + ".")
	r.ends(0)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	command(t, env, "acquire", "job", "--owner", "another", "--ttl", "1h").want(t, exitDone) // it was released
	background(t, "run", "job", "--addr", addr, "--no-wait", "--", "true").ends(exitHeld, `held by "another"`)
	background(t, "run", "job", "--addr", addr, "--wait", "300ms", "--", "true").ends(exitHeld, `held by "another"`)
	background(t, "run", "free", "--addr", loopback.Addr(t), "--ttl", "1s", "--no-wait", "--", "true").ends(exitUnavailable)
}

func TestRun_RefusesBeforeItAcquires(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": loopback.Addr(t)} // nobody is asked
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
		command(t, env, args...).want(t, exitUsage, want)
	}
	command(t, env, "run", "job", "--", "no-such-program").want(t, exitNotFound, "no-such-program")
	command(t, env, "run", "job", "--", "./no-such-program").want(t, exitNotFound, "no-such-program")
	command(t, env, "run", "job", "--", os.DevNull).want(t, exitNotRunnable, os.DevNull)
	command(t, env, "run", "job", "--on-lost", "no-such-command x", "--", "true").want(t, exitNotFound, "no-such-command")
}

func TestRun_ForwardsSignals(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGUSR1} {
		r := background(t, "run", "job", "--addr", addr, "--", "sh", "-c",
			fmt.Sprintf(`trap 'echo got; exit 3' %d; echo ready; while :; do sleep 0.02; done`, s))
		r.says("ready")
		r.signal(s)
		r.says("got")
		r.ends(3)
	}
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	command(t, env, "acquire", "job", "--owner", "another", "--ttl", "1h").want(t, exitDone)
	r := background(t, "run", "job", "--addr", addr, "--owner", "waiter", "--", "true")
	// Refused until it waits. A slow answer must not look as if it did.
	for command(t, env, "handover", "job", "--to", "waiter", "--wait", "1s").code == exitUsage {
	}
	r.signal(syscall.SIGTERM)
	r.ends(-int(syscall.SIGTERM), "interrupted") // no failure for systemd
}

// As under env or nice: systemd takes the end by SIGTERM for a stop, and exit code 143 for a failure.
func TestRun_EndsByTheSignalThatEndedItsProgram(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		r := background(t, "run", "job", "--addr", addr, "--", "sh", "-c", "echo ready; exec sleep 1000")
		r.says("ready")
		r.signal(s)
		r.ends(-int(s))
	}
}

// A message that nobody reads any more, as behind "2>&1 | head", ends neither the wait nor the program.
func TestRun_NobodyReadsItsMessages(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	token := acquire(t, env, "job", "another")
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	read.Close()
	defer write.Close()
	cmd := start(t, "run", "job", "--addr", addr, "--owner", "me", "--", "true")
	cmd.Stderr = write
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for !strings.Contains(command(t, env, "waiters", "job").want(t, exitDone).out, "me/") { // about which it has said something
	}
	command(t, env, "release", "job", "--owner", "another", "--token", token).want(t, exitDone)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// What the program has started in its group ends with it: the lease is free then.
func TestRun_NothingOfTheGroupIsLeft(t *testing.T) {
	t.Parallel()
	r := background(t, "run", "job", "--addr", oneNode(t), "--", "sh", "-c", "sleep 1000 & echo $!")
	grandchild := r.process()
	r.ends(0)
	if alive(grandchild) {
		t.Error("a process of the group outlives the program")
	}
}

// The program does not outlive the process that holds its lease.
func TestRun_DiesWithItsParent(t *testing.T) {
	t.Parallel()
	r := background(t, "run", "job", "--addr", oneNode(t), "--", "sh", "-c", "echo $$; while :; do sleep 0.02; done")
	child := r.process()
	r.signal(syscall.SIGKILL)
	dies(t, "the program", child)
}

// Case 30 (G4): an operator breaks the lease. TERM, then KILL before the deadline
// that the grant had; nothing of the group is left.
func TestRun_LeaseIsBroken(t *testing.T) {
	const ttl = 6 * time.Second
	addr, node, _ := startNode(t)
	told := filepath.Join(t.TempDir(), "told")
	r := background(t, "run", "job", "--addr", addr, "--ttl", ttl.String(), "--grace", "1s",
		"--on-lost", "touch "+told, "--", "sh", "-c", stubborn)
	grandchild := r.process()
	broken := time.Now()
	command(t, nil, "--addr", addr, "cluster", "break", "job", "--yes").want(t, exitDone)
	r.says("term")
	if _, err := os.Stat(told); err == nil {
		t.Error("told of the loss while the program runs")
	}
	dies(t, "a process of the group", grandchild)
	if d := time.Since(broken); d >= ttl {
		t.Errorf("ended %v after the break, want before the deadline", d)
	}
	r.ends(exitLost, "broken")
	if _, err := os.Stat(told); err != nil {
		t.Errorf("the command was not told of the loss: %v", err)
	}
	_ = node.Process.Kill()
	_ = node.Wait()
}

// Case 30 (G4): the cluster does not answer. The program is stopped by the local
// clock.
func TestRun_ClusterIsCutOff(t *testing.T) {
	const ttl = 6 * time.Second
	addr, node, _ := startNode(t)
	r := background(t, "run", "job", "--addr", addr, "--ttl", ttl.String(), "--grace", "2s", "--", "sh", "-c", stubborn)
	grandchild := r.process()
	if err := node.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	cut := time.Now()
	r.says("term")
	termed := time.Now()
	dies(t, "a process of the group", grandchild)
	if d := time.Since(cut); d >= ttl {
		t.Errorf("ended %v after the cut, want before the deadline", d)
	}
	if d := time.Since(termed); d < time.Second {
		t.Errorf("killed %v after TERM, want time to stop", d)
	}
	r.ends(exitLost, "expired", "jeopardy")
	_ = node.Process.Kill()
	_ = node.Wait()
}

// G1: an owner that two commands share gives the lease to one of them.
func TestRun_TwoWithOneOwner(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	job := func(args ...string) *ran {
		return background(t, append([]string{"run", "job", "--addr", addr, "--owner", "host-1"}, args...)...)
	}
	first := job("--", "sh", "-c", "echo begins; exec sleep 1000")
	first.says("begins")
	job("--no-wait", "--", "true").ends(exitHeld, `held by "host-1/`)
	first.signal(syscall.SIGTERM)
	first.ends(-int(syscall.SIGTERM))
}

func TestRun_HandsOver(t *testing.T) {
	addr := oneNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	job := func(owner, script string) *ran {
		return background(t, "run", "job", "--addr", addr, "--ttl", "3s", "--grace", "1s", "--owner", owner, "--", "sh", "-c", script)
	}
	a := job("a", `trap 'echo asked; exit 4' TERM; echo begins; while :; do sleep 0.02; done`)
	a.says("begins")
	command(t, env, "handover", "job", "--to", "b").want(t, exitUsage, "waiting for this lease")
	b := job("b", "echo $RAFTLEASE_TOKEN; "+stubborn)
	var done result
	for done = command(t, env, "handover", "job", "--to", "b", "-o", "json"); done.code == exitUsage; {
		done = command(t, env, "handover", "job", "--to", "b", "-o", "json") // b is on its way
	}
	if got := done.want(t, exitDone).json(t); !strings.HasPrefix(fmt.Sprint(got["owner"]), "b/") || fmt.Sprintf("%.0f", got["token"]) != b.line() {
		t.Errorf("handover: %v, want the token of b", got)
	}
	a.says("asked")
	a.ends(4, `handed over to "b/`)

	b.process() // it does not stop on TERM, and is killed after its grace
	c := job("c", "echo begins")
	for done.code = exitUsage; done.code == exitUsage; {
		done = command(t, env, "handover", "job", "--to", "c")
	}
	done.want(t, exitDone)
	b.says("term")
	b.ends(128+9, `handed over to "c/`)
	c.says("begins")
	c.ends(0)
}

// One line for each event.
func TestWatch_ALineForEachEvent(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	r := background(t, "watch", "--addr", addr, "-o", "json")
	kind := func(want string) {
		t.Helper()
		if got := (result{out: r.line()}).json(t)["kind"]; got != want {
			t.Errorf("event %v, want %s", got, want)
		}
	}
	kind("synced")
	token := acquire(t, env, "job", "x")
	kind("granted")
	command(t, env, "put", "job", "--owner", "x", "--token", token, "--data", "two\nlines").want(t, exitDone)
	kind("data")
	command(t, env, "release", "job", "--owner", "x", "--token", token).want(t, exitDone)
	kind("released")
	r.signal(syscall.SIGINT)
	r.ends(exitDone)
}
