package sim

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/timing"
)

func TestElection_NotWhileAMajorityReachesTheLeader(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		w.step(noop)
		var lead *machine
		var term uint64
		w.step(func() {
			lead = w.leader()
			term = lead.process.node().Status().Term
			w.setLink(lead.id, w.randomOther(lead).id, memnet.Link{Cut: true})
		})
		w.step(func() {
			for _, m := range w.machines {
				if now := m.process.node().Status().Term; now != term {
					timing.Errorf(t, "the term is %d, want still %d", now, term)
				}
			}
			w.connect(lead)
		})
	})
}

func TestElection_SingleMemberLeadsImmediately(t *testing.T) {
	runScript(t, 1, func(t *testing.T, w *world) {
		a := w.machines["a"]
		w.step(func() { w.stop(a, false) })
		w.mu.Lock()
		w.restartAsync(a)
		w.mu.Unlock()
		time.Sleep(100 * time.Millisecond)
		w.step(func() {
			if w.leader() != a {
				t.Error("the node is not the leader 0.1 s after its start")
			}
		})
	})
}

// All followers lose their leader at the same moment. They must still elect the next leader in a single term.
func TestElection_DoesNotSplitTheVote(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		runScript(t, nodes, func(t *testing.T, w *world) {
			w.step(noop)
			const failures = 15
			before := w.highestTerm()
			for range failures {
				w.mu.Lock()
				leader := w.leader()
				w.mu.Unlock()
				w.setLinks(leader, memnet.Link{Cut: true})
				time.Sleep(1500 * time.Millisecond)
				w.setLinks(leader, memnet.Link{})
				time.Sleep(time.Second)
			}
			if terms := w.highestTerm() - before; terms != failures {
				timing.Errorf(t, "%d voters: %d failures took %d terms", nodes, failures, terms)
			}
		})
	}
}
