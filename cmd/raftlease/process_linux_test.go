package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// cliProcess is a raftlease command that runs as a separate process.
type cliProcess struct {
	t      testing.TB
	cmd    *exec.Cmd
	lines  chan string // the lines of stdout
	stderr strings.Builder
}

// startCLI starts a raftlease command line as a process.
func startCLI(t testing.TB, args ...string) *cliProcess {
	t.Helper()
	r := &cliProcess{t: t, cmd: newProcess(t, args...), lines: make(chan string, 100)}
	out, err := r.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	r.cmd.Stderr = &r.stderr
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // runs until every process has closed stdout
		defer close(r.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			r.lines <- s.Text()
		}
	}()
	return r
}

// readLine waits for the next line of stdout. It returns "" when stdout is closed.
func (r *cliProcess) readLine() string {
	r.t.Helper()
	select {
	case l := <-r.lines:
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

// wantExit waits for the process to exit, and checks its exit code and stderr. A negative code stands for the
// signal that terminated it.
func (r *cliProcess) wantExit(code int, stderr ...string) {
	r.t.Helper()
	for l := range r.lines {
		r.t.Logf("stdout: %s", l)
	}
	_ = r.cmd.Wait() // the exit code is checked below
	got := r.cmd.ProcessState.ExitCode()
	if s := r.cmd.ProcessState.Sys().(syscall.WaitStatus); s.Signaled() {
		got = -int(s.Signal())
	}
	result{code: got, err: r.stderr.String()}.want(r.t, code, stderr...)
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
	for end := time.Now().Add(hangTimeout); isAlive(pid); <-time.After(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s still runs", what)
		}
	}
}

// childOf returns the PID of a child of the process parent. The child of a run command is its keeper.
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
	t.Fatalf("process %d has no child", parent)
	return 0
}
