package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// Rule 27: a cluster that started on a fast network keeps granting when the network slows down, and keeps its leases
// unless the rise causes an election, which docs/reference/limits.md allows. Once the network is fast again, so is a failover.
func TestAvailability_WhenLatencyRisesAndFalls(t *testing.T) {
	const delay = 550 * time.Millisecond
	runFailoverScript(t, func(t *testing.T, w *world, leader *machine, followers []*machine) {
		setDelay := func(delay time.Duration) {
			for _, m := range append(followers, leader) {
				m.networkDelay.Store(int64(delay))
			}
		}
		term := w.highestTerm()
		setDelay(delay)
		if !w.holdFaults() {
			t.Error("no majority was connected")
		}
		setDelay(0)
		time.Sleep(latencyRecoveryTime + time.Second)
		if w.highestTerm() > term {
			// The holders run on the initial followers, so the node that fails below must lead again.
			if _, err := w.transferWithin(w.processOf(leader), leader.id, time.Minute); err != nil {
				t.Fatal(err)
			}
			w.step(noop)
			w.resultsMu.Lock()
			w.leasesLost = 0
			w.resultsMu.Unlock()
		}
		w.step(func() { w.isolate(leader) })
	})
}

// Rules 28 and 29: the two voters that campaign first cannot reach each other, and each shares its site with one of the
// other two. The leader's site fails.
func TestAvailability_WithRivalCandidates(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, c := range []struct{ distance, firstWriteTime time.Duration }{
		{200 * time.Millisecond, 0},
		{35 * time.Millisecond, 5 * time.Millisecond},
	} {
		t.Run(fmt.Sprint(c.distance), func(t *testing.T) {
			runScript(t, 5, func(t *testing.T, w *world) {
				w.step(noop)
				var leader *machine
				var voters []*machine // in the order of their server IDs
				w.step(func() {
					leader = w.leader()
					voters = slices.DeleteFunc(w.allMachines(), func(m *machine) bool { return m == leader })
					slices.SortFunc(voters, func(a, b *machine) int { return strings.Compare(serverOf(a), serverOf(b)) })
					for i, m := range voters {
						m.site.Store(int64(1 + i%2))
					}
					voters[0].writeTime.Store(int64(c.firstWriteTime))
					w.siteDistance.Store(int64(c.distance))
				})
				stop := w.checkAvailability()
				w.step(noop)
				w.step(func() {
					w.isolate(leader)
					w.setLink(voters[0].id, voters[1].id, memnet.Link{Cut: true})
					w.setLink(voters[1].id, voters[0].id, memnet.Link{Cut: true})
				})
				if _, coverage := stop(); coverage.Tested[distantBound] == 0 {
					t.Error("the guarantee never applied")
				}
			})
		})
	}
}

// serverOf returns the beginning of the server ID of the node on m. w.mu is held.
func serverOf(m *machine) string {
	owner := m.process.node().Owner()
	return owner[strings.LastIndex(owner, "-")+1:]
}

// Rule 30: a follower's path drops large packets for a minute and is repaired. Then the other follower stops.
func TestAvailability_AfterALongLossOfLargePackets(t *testing.T) {
	for _, length := range []time.Duration{60 * time.Second, 66 * time.Second} { // raft's backoff would have a period of 12 s
		runScript(t, 3, func(t *testing.T, w *world) {
			w.step(noop)
			w.mu.Lock()
			leader := w.leader()
			followers := slices.DeleteFunc(w.allMachines(), func(m *machine) bool { return m == leader })
			w.setLink(leader.id, followers[0].id, memnet.Link{MaxMessage: maxPacketSize})
			w.mu.Unlock()
			if err := putLarge(t.Context(), w.processOf(leader).node(), "offsets"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(length)
			w.mu.Lock()
			w.connect(followers[0])
			w.stop(followers[1], true)
			w.mu.Unlock()
			stop := w.checkAvailability()
			w.step(noop)
			if _, coverage := stop(); coverage.Tested[lanBound] == 0 {
				t.Error("the guarantee never applied")
			}
		})
	}
}

// The check must not go blind in a partial partition without a leader, nor demand a grant without a majority.
func TestObligation_InAPartialPartition(t *testing.T) {
	runScript(t, 5, func(t *testing.T, w *world) {
		w.step(noop)
		cut := func(a, b *machine) {
			w.setLink(a.id, b.id, memnet.Link{Cut: true})
			w.setLink(b.id, a.id, memnet.Link{Cut: true})
		}
		w.mu.Lock()
		leader := w.leader()
		others := slices.DeleteFunc(w.allMachines(), func(m *machine) bool { return m == leader })
		w.isolate(leader)
		cut(others[0], others[1])
		w.mu.Unlock()
		if o := w.currentObligation(&availabilityCheck{}); !o.anyNode || o.bound != distantBound {
			t.Errorf("with a connected majority: %q within %v", o.key, o.bound)
		}
		w.mu.Lock()
		cut(others[2], others[3])
		w.mu.Unlock()
		if o := w.currentObligation(&availabilityCheck{}); o.majority != nil || w.majorityIsConnected() {
			t.Errorf("without a connected majority: %q within %v", o.key, o.bound)
		}
	})
}

// After a reset, followers give a leader some round trips to connect again. If it is distant, that takes longer than the
// bound for a LAN, however close they are to each other.
func TestAvailability_WhenADistantLeaderResetsAndFallsSilent(t *testing.T) {
	runFailoverScript(t, func(_ *testing.T, w *world, leader *machine, followers []*machine) {
		w.step(func() {
			leader.networkDelay.Store(int64(maxDistance))
			w.stop(followers[0], true)
		})
		w.step(func() { w.restartAsync(followers[0]) }) // it has never measured a short round trip
		w.step(func() {
			w.isolate(leader)
			w.stop(leader, true)
		})
	})
}

// Both followers swap their addresses, and one is cut off. The former leader has the longest log, and is dialing the
// silent address when the other returns. The start itself waits a second for that address.
func TestAvailability_WhenAFormerAddressIsSilent(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		stepFor := func(d time.Duration, f func()) {
			w.mu.Lock()
			f()
			w.mu.Unlock()
			time.Sleep(d)
		}
		var leader *machine
		var followers []*machine
		w.step(noop)
		w.step(func() {
			leader = w.leader()
			followers = slices.DeleteFunc(w.allMachines(), func(m *machine) bool { return m == leader })
		})
		acquire := func(limit time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			_, err := w.processOf(leader).node().Acquire(ctx, "moved", "owner", time.Minute)
			return err
		}
		for range 2 { // slow round trips extend the leader's timeouts
			stepFor(2*time.Second, func() { followers[0].clock.suspend(900*time.Millisecond, false) })
		}
		stepFor(sampleInterval, func() {
			swapAddresses(followers[0], followers[1])
			w.stop(followers[0], true)
			w.stop(followers[1], true)
		})
		if acquire(lanBound) == nil {
			t.Fatal("a lease was granted without a majority")
		}
		stop := w.checkAvailability()
		defer stop()
		stepFor(time.Second, func() {
			w.isolate(followers[1])
			w.restartAsync(followers[1])
		})
		stepFor(0, func() { w.restartAsync(followers[0]) })
		if err := acquire(time.Second + lanBound); err != nil {
			t.Error(err)
		}
	})
}
