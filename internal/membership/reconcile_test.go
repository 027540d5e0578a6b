package membership

import (
	"testing"

	"github.com/raftlease/raftlease/cluster"
)

// A node whose raft has not started is not ready for a vote, however short the log is.
func TestAssessMembers_NodeWithoutRaftIsLagging(t *testing.T) {
	m := newTestMembership(t, cluster.Alone(), nil)
	m.ids.id = asFounder(m.ids.id, m.Self(), "b")
	for incarnation, runs := range map[uint64]bool{0: false, 2: true} {
		responses := map[string]Greeting{"b:7400": {From: Server{Disk: "b", Incarnation: incarnation}}}
		if got := m.assessMembers(t.Context(), nil, nil, responses)[1]; got.CaughtUp != runs || got.Lagging == runs {
			t.Errorf("its raft runs: %t, got %+v", runs, got)
		}
	}
}
