// Package process runs the child processes of tests. A Process is one run of any program, and a Cluster is a set of
// "raftlease node" processes. Every process is killed when its test ends, and a failed test shows the end of each log.
//
// Functions that can fail end the test, so only the test's goroutine may call them.
package process

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// hangLimit bounds the wait for a process to exit or respond. It is long enough for a slow machine.
	hangLimit = time.Minute
	// logTailSize is how many bytes of a log a failed test shows.
	logTailSize = 8000
)

// Process is a started program.
type Process struct {
	// Stdin is the program's standard input.
	Stdin io.WriteCloser

	t       testing.TB
	cmd     *exec.Cmd
	logPath string
	done    chan struct{}
}

// Options changes how a process starts.
type Options struct {
	// Launch replaces cmd.Start, for example to start the process in a network namespace.
	Launch func(cmd *exec.Cmd) error
	// OnLine receives each line of the standard output, on a separate goroutine. The process counts as exited only
	// after the last call has returned.
	OnLine func(line []byte)
}

// Start starts cmd. Its standard output and error go to its log, unless cmd directs them elsewhere.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	return Options{}.Start(t, cmd)
}

// Start is like the function Start, with these options.
func (o Options) Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{t: t, cmd: cmd, logPath: filepath.Join(t.TempDir(), "log"), done: make(chan struct{})}
	// With a pipe in place of this file, cmd.Wait would also wait for the program's children.
	log, err := os.Create(p.logPath)
	must(t, err)
	defer log.Close()
	var stdout io.Reader
	if o.OnLine != nil {
		stdout, err = cmd.StdoutPipe()
		must(t, err)
	} else if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	if cmd.Stderr == nil {
		cmd.Stderr = log
	}
	p.Stdin, err = cmd.StdinPipe()
	must(t, err)
	if o.Launch == nil {
		o.Launch = (*exec.Cmd).Start
	}
	must(t, o.Launch(cmd))
	go func() {
		defer close(p.done)
		if stdout != nil {
			readLines(stdout, o.OnLine)
		}
		_ = cmd.Wait() // ProcessState has the result
	}()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			if log := p.Log(); log != "" {
				t.Logf("log of %v:\n%s", cmd, log[max(0, len(log)-logTailSize):])
			}
		}
	})
	return p
}

// readLines passes each complete line of r, whatever its length, to onLine.
func readLines(r io.Reader, onLine func([]byte)) {
	for lines := bufio.NewReader(r); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		onLine(line)
	}
}

// DecodeJSON returns a function for Options.OnLine that decodes each line for handle. It skips lines that are not JSON.
func DecodeJSON[T any](handle func(T)) func(line []byte) {
	return func(line []byte) {
		var value T
		if json.Unmarshal(line, &value) == nil {
			handle(value)
		}
	}
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Log returns what the process has written to its log so far.
func (p *Process) Log() string {
	p.t.Helper()
	text, err := os.ReadFile(p.logPath)
	must(p.t, err)
	return string(text)
}

// Signal sends s to the process. It ends the test if the process has already exited.
func (p *Process) Signal(s os.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatalf("send the signal %q to %v: %v", s, p.cmd, err)
	}
}

// Freeze suspends the process until Thaw is called. It works only on Unix.
func (p *Process) Freeze() { p.Signal(freezeSignal) }

// Thaw resumes a frozen process.
func (p *Process) Thaw() { p.Signal(thawSignal) }

// Kill kills the process unless it has exited, and waits for its exit. Any goroutine may call it.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // fails only if the process has exited
	<-p.done
}

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Exited reports whether the process has exited.
func (p *Process) Exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Wait waits up to a minute for the process to exit, and returns its exit code, or -1 if a signal ended it.
func (p *Process) Wait() int {
	p.t.Helper()
	select {
	case <-p.done:
	case <-time.After(hangLimit):
		p.t.Fatalf("%v has not exited after %v", p.cmd, hangLimit)
	}
	return p.cmd.ProcessState.ExitCode()
}

// WantExit waits for the process to exit, and checks its exit code and that its log contains all the given texts.
func (p *Process) WantExit(code int, texts ...string) {
	p.t.Helper()
	if p.Wait() != code {
		p.t.Errorf("%v ended with %v, want exit code %d", p.cmd, p.cmd.ProcessState, code)
	}
	for _, text := range texts {
		if !strings.Contains(p.Log(), text) {
			p.t.Errorf("the log of %v lacks %q", p.cmd, text)
		}
	}
}

// Scope returns a testing.TB whose cleanup functions run as if they had all been registered now. A process that is
// started with it, however late, outlives the clients that the test sets up from now on.
func Scope(t testing.TB) testing.TB {
	t.TempDir() // the first call registers the removal of all temporary directories, which must follow the processes' end
	s := &scope{TB: t}
	t.Cleanup(func() {
		for _, f := range slices.Backward(s.cleanups) {
			f()
		}
	})
	return s
}

type scope struct {
	testing.TB
	cleanups []func()
}

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
