package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/timing"
)

// runFailoverScript runs script on three voters, and checks the availability guarantee throughout. The holders on the
// initial followers must keep their leases.
func runFailoverScript(t *testing.T, script func(t *testing.T, w *world, leader *machine, followers []*machine)) {
	t.Helper()
	runScriptWith(t, Options{Nodes: 3}, func(t *testing.T, w *world) {
		w.step(noop)
		w.mu.Lock()
		leader := w.leader()
		var followers []*machine
		for _, m := range w.allMachines() {
			if m != leader {
				followers = append(followers, m)
			}
		}
		w.mu.Unlock()
		for i := range 10 { // spread the renewals over the whole renewal interval
			h := w.newHolder(w.processOf(followers[i%2]), fmt.Sprint("steady-", i))
			w.goroutines.Go(func() { h.holdSteadily(h.ownerName) })
			time.Sleep(steadyTTL / 3 / 10)
		}
		stop := w.checkAvailability()
		script(t, w, leader, followers)
		if passed, _ := stop(); passed == 0 {
			t.Error("the guarantee never applied")
		}
		w.resultsMu.Lock()
		defer w.resultsMu.Unlock()
		if w.leasesLost > 0 {
			t.Errorf("%d holders on the followers lost their leases", w.leasesLost)
		}
	})
}

func (w *world) isolate(m *machine) { w.setLinksLocked(m, true, true, memnet.Link{Cut: true}) }

// G9: a stall that has ended does not delay the next failover, whether the leader or a follower stalled.
func TestAvailability_AfterAStall(t *testing.T) {
	for _, stalled := range []string{"follower", "leader"} {
		t.Run(stalled, func(t *testing.T) {
			runFailoverScript(t, func(t *testing.T, w *world, leader *machine, followers []*machine) {
				w.mu.Lock()
				injectStall(w, map[string]*machine{"follower": followers[0], "leader": leader}[stalled])
				w.mu.Unlock()
				time.Sleep(stallTime + 5*time.Second)
				w.step(func() {
					if w.leader() != leader { // the stalled leader was replaced, and the new leader hosts some of the holders
						w.stop(w.leader(), true)
						return
					}
					w.isolate(leader)
				})
			})
		})
	}
}

// G9, rule 34: grants that have resumed after a disk stall do not pause again. One follower is down, so the
// stalled leader wins the next term too.
func TestAvailability_AfterADiskStall(t *testing.T) {
	runScriptWith(t, Options{Nodes: 3}, func(t *testing.T, w *world) {
		w.step(noop)
		w.step(func() { w.stop(w.randomOther(w.leader()), true) })
		stop := w.checkAvailability()
		for _, length := range []time.Duration{6 * time.Second, 8 * time.Second, 10 * time.Second, diskHangTime} {
			w.mu.Lock()
			leader := w.leader()
			leader.disk.stallFor(length)
			w.mu.Unlock()
			ctx, cancel := context.WithTimeout(t.Context(), length)
			_, _ = w.processOf(leader).node().Acquire(ctx, fmt.Sprint("write-", length), "writer", time.Second) // makes the leader wait for its disk
			cancel()
			w.step(noop)
		}
		if passed, _ := stop(); passed < 4*int(maxRaftBackoff/recheckInterval) {
			t.Errorf("only %d checks have passed", passed)
		}
	})
}

// G9: while writes continue, a distant voter's log lags, so that voter cannot win an election. The nearby voter has to
// request the distant voter's vote a second time.
func TestAvailability_WithADistantVoter(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for run := range 4 {
		runFailoverScript(t, func(t *testing.T, w *world, leader *machine, followers []*machine) {
			followers[run%2].networkDelay.Store(int64(maxDistance))
			for i := range 100 + run {
				if _, err := w.processOf(leader).node().Acquire(t.Context(), fmt.Sprint("write-", i), "writer", time.Second); err != nil {
					t.Fatal(err)
				}
				time.Sleep(200 * time.Millisecond)
			}
			w.step(func() { w.isolate(leader) })
		})
	}
}

func TestAvailability_WithAllVotersDistant(t *testing.T) {
	for name, fail := range map[string]func(*world, *machine){
		"silent":  (*world).isolate,
		"crashed": func(w *world, m *machine) { w.stop(m, true) },
	} {
		t.Run(name, func(t *testing.T) {
			runFailoverScript(t, func(t *testing.T, w *world, leader *machine, _ []*machine) {
				w.step(func() {
					for _, m := range w.allMachines() {
						m.networkDelay.Store(int64(maxDistance))
					}
				})
				w.step(func() { fail(w, leader) })
			})
		})
	}
}

// G9: every election restarts the TTLs, so reloading proxies must not cause repeated elections.
func TestAvailability_ConnectionResets(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for name, c := range map[string]struct {
		all       bool
		refusal   time.Duration
		elections int
	}{
		"leader's proxy":             {refusal: proxyReloadTime},
		"all proxies":                {refusal: proxyReloadTime, all: true},
		"leader's proxy, for longer": {refusal: 150 * time.Millisecond, elections: 1},
		"all proxies, for longer":    {refusal: 150 * time.Millisecond, all: true},
	} {
		t.Run(name, func(t *testing.T) {
			runFailoverScript(t, func(t *testing.T, w *world, leader *machine, followers []*machine) {
				node, term := w.processOf(followers[0]).node(), w.highestTerm()
				if _, err := node.Acquire(t.Context(), "abandoned", "dead holder", steadyTTL); err != nil {
					t.Fatal(err)
				}
				for range 20 {
					w.mu.Lock()
					if c.all {
						w.reloadProxies(c.refusal, w.allMachines()...)
					} else {
						w.reloadProxies(c.refusal, w.leader())
					}
					w.mu.Unlock()
					time.Sleep(5*time.Second + 17*time.Millisecond) // vary the offset from the heartbeats
				}
				if elections := w.highestTerm() - term; elections > c.elections {
					timing.Errorf(t, "%d elections, want at most %d", elections, c.elections)
				}
				if _, err := node.Acquire(t.Context(), "abandoned", "successor", time.Second); err != nil {
					t.Errorf("the dead holder's lease is not free: %v", err)
				}
			})
		})
	}
}

// G9: a leader is replaced if its heartbeats arrive but its large messages are lost.
func TestAvailability_LargePacketsLost(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for name, c := range map[string]struct{ to, from bool }{"to": {to: true}, "from": {from: true}, "both": {true, true}} {
		t.Run(name, func(t *testing.T) {
			runFailoverScript(t, func(t *testing.T, w *world, leader *machine, _ []*machine) {
				w.step(func() { w.setLinksLocked(leader, c.to, c.from, memnet.Link{MaxMessage: maxPacketSize}) })
				w.step(noop)
				w.step(func() {
					if w.leader() == leader {
						t.Error("the leader was not replaced")
					}
				})
			})
		})
	}
}

// A large call on one follower is enough to replace a leader that loses large packets. The other follower and the
// leader then test their own paths.
func TestAvailability_OneFollowerNoticesLostPackets(t *testing.T) {
	for _, toLeader := range []bool{true, false} {
		runScript(t, 3, func(t *testing.T, w *world) {
			w.step(noop)
			w.mu.Lock()
			leader := w.leader()
			node := w.randomOther(leader).process.node()
			w.mu.Unlock()
			large := make([]byte, 2*maxPacketSize)
			g, err := node.Acquire(t.Context(), "offsets", "owner", time.Minute)
			if err == nil {
				err = node.Put(t.Context(), g, large)
			}
			if err != nil {
				t.Fatal(err)
			}
			w.step(func() { w.setLinksLocked(leader, toLeader, !toLeader, memnet.Link{MaxMessage: maxPacketSize}) })
			ctx, cancel := context.WithTimeout(t.Context(), unreachableBound)
			defer cancel()
			if toLeader {
				err = node.Put(ctx, g, large)
			} else {
				_, err = node.Get(ctx, g.Name)
			}
			if err != nil {
				t.Errorf("large packets to the leader lost: %t: %v", toLeader, err)
			}
		})
	}
}

// A transfer pauses all grants, so it must end soon when its target fails.
func TestAvailability_WhenATransferTargetFails(t *testing.T) {
	for after := time.Duration(0); after < 4*time.Millisecond; after += 500 * time.Microsecond {
		runScript(t, 3, func(t *testing.T, w *world) {
			w.step(noop)
			w.mu.Lock()
			leader := w.leader()
			target := w.randomOther(leader)
			w.mu.Unlock()
			node := w.processOf(leader).node()
			w.goroutines.Go(func() { _, _ = w.transferWithin(w.processOf(leader), target.id, 10*time.Millisecond) })
			time.Sleep(after)
			w.setLinks(target, memnet.Link{Cut: true})
			ctx, cancel := context.WithTimeout(t.Context(), lanBound)
			defer cancel()
			if _, err := node.Acquire(ctx, "job", "owner", time.Second); err != nil {
				t.Errorf("the target failed %v into the transfer: %v", after, err)
			}
		})
	}
}

// G9: Raft backs off for up to 10 s after it fails to send snapshots. That backoff must not delay a voter that has
// returned.
func TestAvailability_WhenAVoterReturnsForASnapshot(t *testing.T) {
	runScriptWith(t, Options{Nodes: 3, SnapshotEvery: frequentSnapshotEvery}, func(t *testing.T, w *world) {
		w.step(noop)
		w.mu.Lock()
		leader := w.leader()
		absent := w.randomOther(leader)
		w.setLinksLocked(absent, true, true, memnet.Link{MaxMessage: maxPacketSize})
		w.mu.Unlock()
		node := w.processOf(leader).node()
		for i := range 100 { // write until the leader can replicate to the absent voter only by snapshot
			if err := putLarge(t.Context(), node, fmt.Sprint("write-", i%3)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		w.step(func() {
			w.connect(absent)
			w.stop(absent, true)
		})
		w.mu.Lock()
		w.restartAsync(absent)
		w.mu.Unlock()
		time.Sleep(time.Second)
		if has, want := w.processOf(absent).node().Status().CommitIndex, node.Status().CommitIndex; has != want {
			t.Errorf("a second after its start, the node has committed %d of %d entries", has, want)
		}
	})
}

func putLarge(ctx context.Context, node *raftlease.Node, name string) error {
	g, err := node.Acquire(ctx, name, "writer", time.Second)
	if err != nil {
		return err
	}
	return node.Put(ctx, g, make([]byte, 2*maxPacketSize))
}

func TestAvailabilityCheck_AllowsOneReelection(t *testing.T) {
	c := availabilityCheck{obligation: obligation{term: 5}}
	for _, term := range []uint64{0, 5, 6, 7} {
		c.began = time.Time{}
		c.allowReelection(obligation{sizeLimitedTerm: term})
		if restarted := !c.began.IsZero(); restarted != (term == 6) {
			t.Errorf("a leader of term %d restarts the time limit: %t", term, restarted)
		}
	}
}
