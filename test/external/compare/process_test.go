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

// process is a child of the test.
type process struct {
	part
	t     testing.TB
	stage *stage
	cmd   *exec.Cmd
	stdin io.WriteCloser
	done  chan struct{} // closed when it has ended and its output is read

	mu    sync.Mutex
	count map[string]int // reports, by What
}

// begin starts a child. Its acts reach the stage's resource.
func (s *stage) begin(p part) *process {
	s.t.Helper()
	spec, err := json.Marshal(p)
	if err != nil {
		s.t.Fatal(err)
	}
	c := &process{part: p, t: s.t, stage: s, done: make(chan struct{}), count: map[string]int{}}
	c.cmd = exec.Command(os.Args[0], "-test.run=^$")
	c.cmd.Env = append(os.Environ(), childEnv+"="+string(spec))
	c.cmd.Stderr = os.Stderr
	if c.stdin, err = c.cmd.StdinPipe(); err != nil {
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
		c.listen(out)
		_ = c.cmd.Wait() // how it ended is its killer's business
	}()
	return c
}

func (p *process) listen(r io.Reader) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		var r report
		if json.Unmarshal(lines.Bytes(), &r) != nil {
			continue
		}
		p.stage.heard(p.ID, r)
		p.mu.Lock()
		p.count[r.What]++
		p.mu.Unlock()
	}
}

// said returns how often the process has reported that.
func (p *process) said(what string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count[what]
}

// again waits until the process reports that once more.
func (p *process) again(what string) {
	p.t.Helper()
	p.next(what)()
}

// next returns what waits for the next such report from now on.
func (p *process) next(what string) func() {
	before := p.said(what)
	return func() {
		p.t.Helper()
		p.stage.eventually(p.ID+" reports "+what, func() bool { return p.said(what) > before })
	}
}

func (p *process) tell(words ...string) {
	p.t.Helper()
	if _, err := io.WriteString(p.stdin, strings.Join(words, " ")+"\n"); err != nil {
		p.t.Fatalf("tell %s to %v: %v", p.ID, words, err)
	}
}

// kill ends it without a warning.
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
