package manual

import (
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// waitLimit is how long a shell waits for a block or a condition. It is generous, so that a busy machine fails no test.
const waitLimit = 4 * time.Minute

// The shell prints these lines when a command fails, and when a block ends.
const failureMark, endMark = "<a command has failed>\n", "<the block has ended>\n"

// Shell is one bash process, so that a block inherits the variables, directory and umask that earlier blocks have left.
// As in a terminal, a failed command does not keep the next from running. Only the test's goroutine may use a Shell.
type Shell struct {
	// Values has pairs of a text and its replacement, for what the manual asks its reader to fill in everywhere.
	Values []string
	// Logf receives each block with its output. The default is the test's log.
	Logf func(format string, args ...any)

	t      testing.TB
	name   string
	script io.Writer
	exited chan struct{}
	output output
}

// output collects what the shell and its background jobs print.
type output struct {
	mu   sync.Mutex
	text string
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text += string(p)
	return len(p), nil
}

// takeBlock removes and returns the output of a block that has ended. Otherwise it returns the output so far.
func (o *output) takeBlock() (text string, ended bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	text, rest, ended := strings.Cut(o.text, endMark)
	if ended {
		o.text = rest
	}
	return text, ended
}

// StartShell starts bash, a command without arguments, and kills it when the test ends. name labels it in the log.
// The caller must end any background job, for example by giving the shell a PID namespace.
func StartShell(t testing.TB, name string, bash *exec.Cmd) *Shell {
	t.Helper()
	s := &Shell{Logf: t.Logf, t: t, name: name, exited: make(chan struct{})}
	bash.Stdout, bash.Stderr, bash.WaitDelay = &s.output, &s.output, time.Second
	var err error
	if s.script, err = bash.StdinPipe(); err == nil {
		err = bash.Start()
	}
	if err != nil {
		t.Fatalf("start the shell of %s: %v", name, err)
	}
	go func() {
		defer close(s.exited)
		_ = bash.Wait() // a shell that ends early fails its next block
	}()
	t.Cleanup(func() {
		_ = bash.Process.Kill() // it may have exited
		<-s.exited
	})
	// The mark has a descriptor of its own, because a block may redirect the other two.
	if out, ok := s.execute(Typed(`exec 9>&1; set -E -o pipefail; trap 'printf %%s "%s" >&9' ERR`, failureMark)); !ok {
		t.Fatalf("set up the shell of %s: %s", name, out)
	}
	return s
}

// execute runs a block, and reports whether it would have succeeded under "set -e -o pipefail".
func (s *Shell) execute(b Block) (out string, ok bool) {
	s.t.Helper()
	commands := b.With(s.Values...).commands()
	if strings.TrimSpace(commands) == "" {
		s.t.Fatalf("%v has no commands", b)
	}
	if b.page != nil {
		b.page.noteRun(b)
	}
	// The block must not read the shell's own input. The trap misses a list with && that has stopped early.
	const frame = "{ %s\n} </dev/null; [ $? = 0 ] || printf %%s '%s' >&9; printf %%s '%s' >&9\n"
	if _, err := fmt.Fprintf(s.script, frame, commands, failureMark, endMark); err != nil {
		s.t.Fatalf("%s, %v: %v", s.name, b, err)
	}
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		out, ended := s.output.takeBlock()
		if ended {
			return strings.ReplaceAll(out, failureMark, ""), !strings.Contains(out, failureMark)
		}
		select {
		case <-s.exited:
			s.t.Fatalf("%s, %v: the shell has exited in:\n%s\n%s", s.name, b, commands, out)
		default:
		}
		if time.Since(began) > waitLimit {
			s.t.Fatalf("%s, %v: still running after %v:\n%s\n%s", s.name, b, waitLimit, commands, out)
		}
	}
}

func (s *Shell) log(b Block, out string) {
	s.t.Helper()
	s.Logf("%s %s, %v:\n%s\n%s", time.Now().Format(time.TimeOnly), s.name, b, strings.TrimSpace(b.With(s.Values...).commands()), out)
}

// Try runs a block. It returns the output, and whether all commands have succeeded.
func (s *Shell) Try(b Block) (out string, ok bool) {
	s.t.Helper()
	out, ok = s.execute(b)
	s.log(b, out)
	return out, ok
}

// Run runs a block, and returns its output. It ends the test if a command fails, or if the output lacks one of want.
func (s *Shell) Run(b Block, want ...string) string {
	s.t.Helper()
	out, ok := s.Try(b)
	if !ok || !containsAll(out, want) {
		s.t.Fatalf("%s, %v: want success and the output %q of:\n%s\n%s", s.name, b, want, b.commands(), out)
	}
	return out
}

// Do is Run for commands of the test's own.
func (s *Shell) Do(format string, args ...any) string {
	s.t.Helper()
	return s.Run(Typed(format, args...))
}

// Fail runs a block, and ends the test unless a command fails and the output has all of want.
func (s *Shell) Fail(b Block, want ...string) {
	s.t.Helper()
	if out, ok := s.Try(b); ok || !containsAll(out, want) {
		s.t.Fatalf("%s, %v: want a failure and the output %q of:\n%s\n%s", s.name, b, want, b.commands(), out)
	}
}

// Repeat runs a block until it succeeds and its output has all of want. It returns that output.
func (s *Shell) Repeat(b Block, want ...string) string {
	s.t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second) {
		out, ok := s.execute(b)
		if ok && containsAll(out, want) {
			s.log(b, out)
			return out
		}
		if time.Since(began) > waitLimit {
			s.t.Fatalf("%s, %v: waited %v for success and the output %q of:\n%s\n%s", s.name, b, waitLimit, want, b.commands(), out)
		}
	}
}

func containsAll(text string, parts []string) bool {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return false
		}
	}
	return true
}
