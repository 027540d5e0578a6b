package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// cliProcess is a raftlease command that runs as a separate process.
type cliProcess struct {
	t            testing.TB
	cmd          *exec.Cmd
	stdoutLines  chan string   // the lines of stdout
	stdoutClosed chan struct{} // closed after the last line
	stderr       lockedText
}

// lockedText collects the output of a process while a test reads it.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// startCLI starts a raftlease command line as a process.
func startCLI(t testing.TB, args ...string) *cliProcess {
	t.Helper()
	r := &cliProcess{t: t, cmd: newProcess(t, args...), stdoutLines: make(chan string, 100), stdoutClosed: make(chan struct{})}
	out, err := r.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	r.cmd.Stderr = &r.stderr
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // runs until every process has closed stdout
		defer close(r.stdoutClosed)
		defer close(r.stdoutLines)
		for s := bufio.NewScanner(out); s.Scan(); {
			r.stdoutLines <- s.Text()
		}
	}()
	return r
}

// startRun starts "raftlease run" with args. The TTL and the grace period are an hour, unless args sets them.
func startRun(t testing.TB, args ...string) *cliProcess {
	t.Helper()
	return startCLI(t, append([]string{"run", "--ttl", "1h", "--grace", "1h"}, args...)...)
}

// readLine waits for the next line of stdout. It returns "" when stdout is closed.
func (r *cliProcess) readLine() string {
	r.t.Helper()
	select {
	case l := <-r.stdoutLines:
		return l
	case <-time.After(hangTimeout):
		r.t.Fatal("no line on stdout")
		return ""
	}
}

// wantLine checks the next line of stdout.
func (r *cliProcess) wantLine(want string) {
	r.t.Helper()
	if got := r.readLine(); got != want {
		r.t.Errorf("stdout has %q, want %q", got, want)
	}
}

// awaitStderr waits until stderr contains want.
func (r *cliProcess) awaitStderr(want string) {
	r.t.Helper()
	waitUntil(r.t, fmt.Sprintf("stderr has %q", want), func() bool { return strings.Contains(r.stderr.String(), want) })
}

// readPID reads a PID from the next line of stdout. That process is killed when the test ends.
func (r *cliProcess) readPID() int {
	r.t.Helper()
	pid, err := strconv.Atoi(r.readLine())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		if isAlive(pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	return pid
}

func (r *cliProcess) signal(s syscall.Signal) {
	r.t.Helper()
	if err := r.cmd.Process.Signal(s); err != nil {
		r.t.Fatal(err)
	}
}

// hasExited reports whether the process and all others that share its stdout have exited.
func (r *cliProcess) hasExited() bool {
	select {
	case <-r.stdoutClosed:
		return true
	default:
		return false
	}
}

// wait waits for the process to exit. The result contains the unread lines of stdout. If a signal terminated the
// process, the exit code is the negated signal number.
func (r *cliProcess) wait() cliResult {
	r.t.Helper()
	waitUntil(r.t, fmt.Sprintf("%q exits", r.cmd.Args[1:]), r.hasExited)
	var out strings.Builder
	for l := range r.stdoutLines {
		fmt.Fprintln(&out, l)
	}
	_ = r.cmd.Wait() // ProcessState has the result
	code := r.cmd.ProcessState.ExitCode()
	if s := r.cmd.ProcessState.Sys().(syscall.WaitStatus); s.Signaled() {
		code = -int(s.Signal())
	}
	return cliResult{code: code, out: out.String(), err: r.stderr.String()}
}

// wantExit waits for the process to exit, and checks its exit code and stderr.
func (r *cliProcess) wantExit(code int, stderr ...string) {
	r.t.Helper()
	r.wait().want(r.t, code, stderr...)
}

// isAlive reports whether a process is running. A zombie is not.
func isAlive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, state, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(state, "Z")
}

// waitForDeath waits until the process has exited.
func waitForDeath(t testing.TB, what string, pid int) {
	t.Helper()
	waitUntil(t, what+" has exited", func() bool { return !isAlive(pid) })
}

// childOf returns the PID of a child of the process parent, or 0 if there is none. For "raftlease run", the child is
// the keeper process.
func childOf(t testing.TB, parent int) int {
	t.Helper()
	entries, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		stat, err := os.ReadFile("/proc/" + e.Name() + "/stat")
		var pid, ppid int
		var state string
		if _, after, ok := strings.Cut(string(stat), ") "); err == nil && ok {
			fmt.Sscan(after, &state, &ppid)
			fmt.Sscan(e.Name(), &pid)
		}
		if pid > 0 && ppid == parent {
			return pid
		}
	}
	return 0
}

// signalPID sends s to one process. It rejects the PID 0, which would signal the test's own process group.
func signalPID(pid int, s syscall.Signal) error {
	if pid <= 0 {
		return fmt.Errorf("send %v: the process has already exited", s)
	}
	return syscall.Kill(pid, s)
}

// frontPIDExpression is a shell expression with which a program under "raftlease run" finds the PID of the front
// process.
const frontPIDExpression = `$(cut -d" " -f4 /proc/$PPID/stat)`

// keeperKilledMessage is part of the message that the front process prints when its keeper was killed.
const keeperKilledMessage = "the lease-keeper process"
