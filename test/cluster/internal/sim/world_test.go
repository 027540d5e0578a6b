package sim

import (
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster/clustertest"
)

// runScript runs a cluster with a registry and no random workload, in which only script injects faults. Afterwards
// the cluster is repaired, and must make progress.
func runScript(t *testing.T, nodes int, script func(*testing.T, *world)) {
	t.Helper()
	runScriptWith(t, Options{Nodes: nodes}, script)
}

func runScriptWith(t *testing.T, o Options, script func(*testing.T, *world)) {
	t.Helper()
	o.Seed, o.Faults = 1, []string{"crash"}
	cryptotest.SetGlobalRandom(t, o.Seed) // lets tools/replay repeat every event
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(o)
		w.registry, w.opts.Workers = clustertest.NewMemory(1), 0
		defer w.shutDown()
		if err := w.startCluster(); err != nil {
			t.Fatal(err)
		}
		script(t, w)
		time.Sleep(maxRepairDelay + diskHangTime) // wait for the last scheduled repair, and the last write of a hung disk
		w.repairAll()
		w.checkProgress()
		w.resultsMu.Lock()
		defer w.resultsMu.Unlock()
		if len(w.violations) > 0 {
			t.Errorf("%v\n%s", w.violations, strings.Join(w.trace, "\n"))
		}
	})
}

// processOf returns the running process of m, or nil. It takes w.mu, because a restart replaces the process in the
// background. Do not call it inside step, or anywhere else while w.mu is held.
func (w *world) processOf(m *machine) *process {
	w.mu.Lock()
	defer w.mu.Unlock()
	return m.process
}

// step calls f with w.mu held, and then gives the cluster time to react.
func (w *world) step(f func()) {
	w.mu.Lock()
	f()
	w.mu.Unlock()
	time.Sleep(15 * time.Second)
}

// The founder of a cluster of one passes its vote to the guest when it closes.
func TestRemoveGuest_WhenItIsTheOnlyVoter(t *testing.T) {
	runScript(t, 1, func(t *testing.T, w *world) {
		a := w.machines["a"]
		w.addGuest(a)
		w.step(noop)
		w.step(func() { w.stop(a, false) })
		w.step(func() { w.restartAsync(a) })
		w.step(func() {
			if w.leader() != w.guest() {
				t.Error("the guest is not the leader")
			}
			w.stop(w.guest(), true)
			removeGuest(w, nil)
		})
	})
}

// A node that restarted with an empty disk may have all committed entries before its new server is a member. Its former
// server must not count in its place.
func TestMembershipComplete_IgnoresServerOfLostDisk(t *testing.T) {
	w := newWorld(Options{Nodes: 3})
	for _, c := range []struct {
		member raftlease.Member
		whole  bool
	}{
		{raftlease.Member{ID: "a", Server: "adff88d7", Voter: true}, false},
		{raftlease.Member{ID: "a", Server: "0615fec9"}, false},
		{raftlease.Member{ID: "a", Server: "0615fec9", Voter: true}, true},
	} {
		own := raftlease.Status{ID: "a", Owner: "a/1-0615fe", Members: []raftlease.Member{c.member, {ID: "b", Voter: true}, {ID: "c", Voter: true}}}
		if got := w.membershipComplete(own); got != c.whole {
			t.Errorf("with %+v: %t, want %t", c.member, got, c.whole)
		}
	}
}

// After a voter has left, there are fewer voters than machines for a while. wipeDisk must not wipe one of the remaining
// voters.
func TestWipeDisk_SparesVoterNeededForQuorum(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		c := w.machines["c"]
		w.step(noop)
		c.place.SetLeaving(true)
		w.step(func() { w.stop(c, false) })
		c.place.SetLeaving(false)
		w.step(func() {
			wipeDisk(w, w.leader())
			if w.wipedMachine != nil {
				t.Errorf("the disk of %s is lost, with the voters %v", w.wipedMachine.id, w.registry.Record().Voters)
			}
		})
	})
}
