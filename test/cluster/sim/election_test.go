package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/transport/memnet"
)

// The first of two followers to miss the leader is elected: the other does not wait for its own timer.
func TestElection_BeginsWithTheFirstTimeout(t *testing.T) {
	scripted(t, 3, func(t *testing.T, w *world) {
		w.step(nothing)
		var took []time.Duration
		for range 41 {
			w.mu.Lock()
			lead := w.leader()
			follower := w.other(lead).process.node()
			w.links(lead, true, true, memnet.Link{Cut: true})
			w.mu.Unlock()
			began := time.Now()
			for term := follower.Status().Term; follower.Status().Term == term; {
				time.Sleep(20 * time.Millisecond)
			}
			took = append(took, time.Since(began))
			w.mu.Lock()
			w.connect(lead)
			w.mu.Unlock()
			time.Sleep(2 * time.Second)
			if err := follower.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if slices.Sort(took); took[len(took)/2] > 900*time.Millisecond {
			t.Errorf("elections began after %v, want a median of about 0.7 s", took)
		}
	})
}

func TestElection_NotWhileAMajorityHearsTheLeader(t *testing.T) {
	scripted(t, 3, func(t *testing.T, w *world) {
		w.step(nothing)
		var lead *machine
		var term uint64
		w.step(func() {
			lead = w.leader()
			term = lead.process.node().Status().Term
			w.link(lead.id, w.other(lead).id, memnet.Link{Cut: true})
		})
		w.step(func() {
			for _, m := range w.machines {
				if now := m.process.node().Status().Term; now != term {
					t.Errorf("term %d has followed %d", now, term)
				}
			}
			w.connect(lead)
		})
	})
}

func TestElection_TheOnlyMemberWaitsForNoTimeout(t *testing.T) {
	scripted(t, 1, func(t *testing.T, w *world) {
		a := w.machines["a"]
		w.step(func() { w.stop(a, false) })
		w.mu.Lock()
		w.goOn(a)
		w.mu.Unlock()
		time.Sleep(100 * time.Millisecond)
		w.step(func() {
			if w.leader() != a {
				t.Error("it does not lead 0.1 s after its start")
			}
		})
	})
}
