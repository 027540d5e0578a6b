package clitest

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

	"golang.org/x/sys/unix"
)

// Process is a raftlease command that runs as a separate process.
type Process struct {
	t            testing.TB
	Cmd          *exec.Cmd
	StdoutLines  chan string   // the lines of stdout
	stdoutClosed chan struct{} // closed after the last line
	Stderr       lockedText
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

// Start starts a raftlease command line as a process.
func Start(t testing.TB, args ...string) *Process {
	t.Helper()
	r := &Process{t: t, Cmd: NewCmd(t, args...), StdoutLines: make(chan string, 100), stdoutClosed: make(chan struct{})}
	out, err := r.Cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Cmd.Stderr = &r.Stderr
	if err := r.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // runs until every process has closed stdout
		defer close(r.stdoutClosed)
		defer close(r.StdoutLines)
		for s := bufio.NewScanner(out); s.Scan(); {
			r.StdoutLines <- s.Text()
		}
	}()
	return r
}

// ReadLine waits for the next line of stdout. It returns "" when stdout is closed.
func (r *Process) ReadLine() string {
	r.t.Helper()
	select {
	case l := <-r.StdoutLines:
		return l
	case <-time.After(HangTimeout):
		r.t.Fatal("no line on stdout")
		return ""
	}
}

// WantLine checks the next line of stdout.
func (r *Process) WantLine(want string) {
	r.t.Helper()
	if got := r.ReadLine(); got != want {
		r.t.Errorf("stdout has %q, want %q", got, want)
	}
}

// AwaitStderr waits until stderr contains want.
func (r *Process) AwaitStderr(want string) {
	r.t.Helper()
	WaitUntil(r.t, fmt.Sprintf("stderr has %q", want), func() bool { return strings.Contains(r.Stderr.String(), want) })
}

// ReadPID reads a PID from the next line of stdout. That process is killed when the test ends.
func (r *Process) ReadPID() int {
	r.t.Helper()
	pid, err := strconv.Atoi(r.ReadLine())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		if IsAlive(pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	return pid
}

// Signal sends s to the process.
func (r *Process) Signal(s syscall.Signal) {
	r.t.Helper()
	if err := r.Cmd.Process.Signal(s); err != nil {
		r.t.Fatal(err)
	}
}

// HasExited reports whether the process and all others that share its stdout have exited.
func (r *Process) HasExited() bool {
	select {
	case <-r.stdoutClosed:
		return true
	default:
		return false
	}
}

// Wait waits for the process to exit. The result contains the unread lines of stdout. If a signal terminated the
// process, the exit code is the negated signal number.
func (r *Process) Wait() Result {
	r.t.Helper()
	WaitUntil(r.t, fmt.Sprintf("%q exits", r.Cmd.Args[1:]), r.HasExited)
	var out strings.Builder
	for l := range r.StdoutLines {
		fmt.Fprintln(&out, l)
	}
	_ = r.Cmd.Wait() // ProcessState has the result
	code := r.Cmd.ProcessState.ExitCode()
	if s := r.Cmd.ProcessState.Sys().(syscall.WaitStatus); s.Signaled() {
		code = -int(s.Signal())
	}
	return Result{Code: code, Out: out.String(), Err: r.Stderr.String()}
}

// WantExit waits for the process to exit, and checks its exit code and stderr.
func (r *Process) WantExit(code int, stderr ...string) {
	r.t.Helper()
	r.Wait().Want(r.t, code, stderr...)
}

// IsAlive reports whether a process is running. A zombie is not.
func IsAlive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, state, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(state, "Z")
}

// FullPipe returns a pipe on which every write blocks until the read end is drained.
func FullPipe(t *testing.T) (read, write *os.File) {
	t.Helper()
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { read.Close() })
	size, err := unix.FcntlInt(write.Fd(), unix.F_GETPIPE_SZ, 0)
	if err == nil {
		_, err = write.Write(make([]byte, size))
	}
	if err != nil {
		t.Fatal(err)
	}
	return read, write
}

// CommandOutput runs a program, and returns its stdout without surrounding white space.
func CommandOutput(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}
