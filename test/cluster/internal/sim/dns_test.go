package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// disturbAllNames begins an outage for the name of every machine, and returns its repair. w.mu is held.
func (w *world) disturbAllNames(outage string) (repair func()) {
	machines := w.allMachines()
	add := func(n int) {
		for _, m := range machines {
			w.dns.change(func() { dnsOutages[outage](w.dns, hostName(m.addr), n) })
		}
	}
	add(1)
	return func() { add(-1) }
}

// G9: members that have lost all their connections open new ones without DNS, and replace a leader that crashes.
func TestAvailability_WhileDNSFails(t *testing.T) {
	for outage := range dnsOutages {
		t.Run(outage, func(t *testing.T) {
			runFailoverScript(t, func(t *testing.T, w *world, leader *machine, _ []*machine) {
				var repair func()
				w.step(func() {
					repair = w.disturbAllNames(outage)
					w.reloadProxies(proxyReloadTime, w.allMachines()...)
				})
				w.step(func() {
					if w.leader() != leader {
						t.Error("the reset has caused an election")
					}
					w.stop(leader, true)
				})
				w.step(repair)
			})
		})
	}
}

// G9: a network outage also loses DNS queries, and the resolver repeats them only after 5 s. The members do not wait for that.
func TestAvailability_AfterAnOutageThatLosesQueries(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		w.step(noop)
		for length := 4 * time.Second; length <= 13*time.Second; length += 1500 * time.Millisecond {
			w.mu.Lock()
			repair := w.disturbAllNames("silent DNS")
			for _, m := range w.allMachines() {
				w.isolate(m)
			}
			w.mu.Unlock()
			time.Sleep(length)
			w.mu.Lock()
			repair()
			for _, m := range w.allMachines() {
				w.setLinksLocked(m, true, true, memnet.Link{})
			}
			w.reloadProxies(0, w.allMachines()...)
			w.mu.Unlock()
			w.requireGrantOn(t, w.machines["a"], fmt.Sprint("after ", length))
			w.step(noop)
		}
	})
}

// G9: a standby has never called the follower that takes over, nor has that follower called the standby.
func TestAvailability_StandbyFollowsAFailoverWithoutDNS(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		w.addGuest(w.machines["a"])
		w.step(noop)
		w.step(noop)
		var repair func()
		var leader *machine
		w.step(func() {
			leader, repair = w.leader(), w.disturbAllNames("failing DNS")
			w.reloadProxies(proxyReloadTime, w.allMachines()...)
		})
		w.mu.Lock()
		standby := w.guest()
		w.stop(leader, true)
		w.mu.Unlock()
		w.requireGrantOn(t, standby, "after the failover")
		w.step(repair)
	})
}

// requireGrantOn fails the test unless the node of m obtains a grant within the bound for a LAN.
func (w *world) requireGrantOn(t *testing.T, m *machine, name string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), lanBound)
	defer cancel()
	for {
		_, err := w.processOf(m).node().Acquire(ctx, name, "caller", time.Second)
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Error(err)
			return
		}
		time.Sleep(sampleInterval)
	}
}
