package membership

import (
	"testing"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

func TestMayAdmit(t *testing.T) {
	relay := Server{Incarnation: 1, MaxFormatLevel: raftstore.LevelRecord}
	for _, c := range []struct {
		name           string
		resp           ProbeResponse
		writable, want bool
	}{
		{"a joining server", ProbeResponse{From: runningServer("b"), Cluster: "x", Joining: true}, true, true},
		{"a removed server", ProbeResponse{From: runningServer("b"), Cluster: "x"}, true, false},
		{"a server of another cluster", ProbeResponse{From: runningServer("b"), Cluster: "y", Joining: true}, true, false},
		{"a server without Raft", ProbeResponse{Cluster: "x", Joining: true}, true, false},
		{"no record, and it cannot relay", ProbeResponse{From: runningServer("b"), Cluster: "x", Joining: true}, false, false},
		{"no record, but it can relay", ProbeResponse{From: relay, Cluster: "x", Joining: true}, false, true},
	} {
		if got := mayAdmit(c.resp, "x", c.writable); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestReconciler_WakesRunOnlyIfChangeIsDue(t *testing.T) {
	m := newTestMembership(t, cluster.Alone(), nil)
	rc := m.reconciler
	check := func(after string, want bool) {
		t.Helper()
		rc.wakeIfDue()
		woken := len(rc.wakeups) > 0
		if woken {
			<-rc.wakeups
		}
		if due := rc.takeChangeDue(); woken != want || due != want {
			t.Errorf("after %s: woken: %t, due: %t; want %t", after, woken, due, want)
		}
	}
	rc.noticeProbe(false, true)
	check("a standby's probe", true)
	check("the change was taken", false)
	rc.setConverged(true)
	rc.noticeProbe(false, true)
	check("a standby's probe to a converged leader", false)
	rc.noticeProbe(true, false)
	check("a joining server's probe", true)
	m.departure.announceLeaving(true, false)
	check("this server began to leave", true)
	check("another round while it leaves", true)
}
