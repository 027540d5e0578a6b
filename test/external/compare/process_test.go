package compare

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// process is a child process of the test: a worker or a node.
type process struct {
	childSpec
	t       testing.TB
	testbed *testbed
	cmd     *exec.Cmd
	stdin   io.WriteCloser
	done    chan struct{} // closed when the process has exited and its output is read

	mu           sync.Mutex
	reportCounts map[string]int // the number of reports, by What
}

// startChild starts a child process. Its writes reach the testbed's resource.
func (s *testbed) startChild(p childSpec) *process {
	s.t.Helper()
	spec, err := json.Marshal(p)
	if err != nil {
		s.t.Fatal(err)
	}
	c := &process{childSpec: p, t: s.t, testbed: s, done: make(chan struct{}), reportCounts: map[string]int{}}
	c.cmd = exec.Command(os.Args[0], "-test.run=^$")
	c.cmd.Env = append(os.Environ(), childEnv+"="+string(spec))
	c.cmd.Stderr = os.Stderr
	c.stdin, err = c.cmd.StdinPipe()
	if err != nil {
		s.t.Fatal(err)
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		s.t.Fatal(err)
	}
	if err := c.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.kill() })
	go func() {
		defer close(c.done)
		c.readReports(out)
		_ = c.cmd.Wait() // the exit status does not matter
	}()
	return c
}

func (p *process) readReports(r io.Reader) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		var r report
		if json.Unmarshal(lines.Bytes(), &r) != nil {
			continue
		}
		p.testbed.handleReport(p.ID, r)
		p.mu.Lock()
		p.reportCounts[r.What]++
		p.mu.Unlock()
	}
}

// reportCount returns how many reports of the kind what the process has sent.
func (p *process) reportCount(what string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reportCounts[what]
}

// awaitNext waits for the process's next report of the kind what.
func (p *process) awaitNext(what string) {
	p.t.Helper()
	p.expectNext(what)()
}

// expectNext returns a function that waits until the process has sent a report of the kind what. Only reports after the
// call of expectNext count.
func (p *process) expectNext(what string) func() {
	before := p.reportCount(what)
	return func() {
		p.t.Helper()
		p.testbed.eventually(p.ID+" reports "+what, func() bool { return p.reportCount(what) > before })
	}
}

func (p *process) send(words ...string) {
	p.t.Helper()
	if _, err := io.WriteString(p.stdin, strings.Join(words, " ")+"\n"); err != nil {
		p.t.Fatalf("send to %s the command %v: %v", p.ID, words, err)
	}
}

// kill sends SIGKILL to the process and waits for it to exit.
func (p *process) kill() {
	_ = p.cmd.Process.Signal(syscall.SIGKILL)
	<-p.done
}

func (p *process) freeze() { p.signal(syscall.SIGSTOP) }
func (p *process) thaw()   { p.signal(syscall.SIGCONT) }

func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatalf("signal %s: %v", p.ID, err)
	}
}
