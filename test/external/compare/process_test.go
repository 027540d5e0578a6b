package compare

import (
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/process"
)

// childProcess is a process of the test: a worker or a node.
type childProcess struct {
	childSpec
	*process.Process
	t       testing.TB
	testbed *testbed

	mu           sync.Mutex
	reportCounts map[string]int // the number of reports, by What
}

// startChild starts a child process. Its writes reach the testbed's resource.
func (s *testbed) startChild(p childSpec) *childProcess {
	s.t.Helper()
	c := &childProcess{childSpec: p, t: s.t, testbed: s, reportCounts: map[string]int{}}
	cmd := process.Self(s.t, childEnv, p)
	cmd.Stderr = nil // Start then shows the log only after a failure, so that it does not bury the table
	c.Process = process.Options{OnLine: process.DecodeJSON(c.addReport)}.Start(s.t, cmd)
	return c
}

func (p *childProcess) addReport(r report) {
	p.testbed.handleReport(p.ID, r)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reportCounts[r.What]++
}

// reportCount returns how many reports of the kind what the process has sent.
func (p *childProcess) reportCount(what string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reportCounts[what]
}

// awaitNext waits for the process's next report of the kind what.
func (p *childProcess) awaitNext(what string) {
	p.t.Helper()
	p.expectNext(what)()
}

// expectNext returns a function that waits until the process has sent a report of the kind what. Only reports after the
// call of expectNext count.
func (p *childProcess) expectNext(what string) func() {
	before := p.reportCount(what)
	return func() {
		p.t.Helper()
		p.testbed.eventually(p.ID+" reports "+what, func() bool { return p.reportCount(what) > before })
	}
}

func (p *childProcess) send(words ...string) {
	p.t.Helper()
	if _, err := io.WriteString(p.Stdin, strings.Join(words, " ")+"\n"); err != nil {
		p.t.Fatalf("send to %s the command %v: %v", p.ID, words, err)
	}
}
