package membership

import (
	"testing"

	"github.com/raftlease/raftlease/cluster"
)

// A node whose raft has not started is not ready for a vote, however short the log is.
func TestStandings_ANodeThatWaitsIsLate(t *testing.T) {
	m := newcomer(t, cluster.Alone(), nil)
	m.book.id = founded(m.book.id, m.Self(), "b")
	for incarnation, runs := range map[uint64]bool{0: false, 2: true} {
		answers := map[string]Greeting{"b:7400": {From: Server{Disk: "b", Incarnation: incarnation}}}
		if got := m.standings(t.Context(), nil, nil, answers)[1]; got.Here != runs || got.Late == runs {
			t.Errorf("its raft runs: %t, got %+v", runs, got)
		}
	}
}
