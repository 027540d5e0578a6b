package clients

import (
	"strings"
	"testing"
)

// checkBusyEventLoop checks that the renewal thread keeps a lease in time, and that the job stops when it cannot.
// runtime is the command that runs JavaScript, and project has busy.mjs and the client.
func checkBusyEventLoop(t *testing.T, c *cluster, project string, runtime ...string) {
	s := newService(t, c, recipe{dir: project, command: append(runtime, "busy.mjs"), code: t.Name()})
	a := s.start(s.newProxy())
	token := s.awaitWork(a, 0)
	b := s.start(s.newProxy())
	eventually(t, "renewals for longer than the TTL", func() bool { return a.proxy.renewals.Load() >= 4 || a.Exited() })
	if strings.Contains(a.Log(), "raftlease:") {
		t.Fatal("the client has reported a problem while its cluster was healthy")
	}
	s.checkNoWorkAfter(token, "a busy job")

	a.proxy.down.Store(true)
	s.awaitWork(b, token)
	steps := len(a.work())
	a.WantExit(0, "run failed: lost")
	if late := len(a.work()) - steps; late > 0 {
		t.Errorf("%d steps began beside the next holder", late)
	}
}
