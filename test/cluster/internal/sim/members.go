package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// founderAddrs returns the list of founders with which nodes start now. w.mu is held.
func (w *world) founderAddrs() []string {
	if w.registry != nil {
		return nil // nodes use the cluster record instead
	}
	var addrs []string
	for _, id := range w.machineIDs {
		if m := w.machines[id]; m.isFounder {
			addrs = append(addrs, m.addr)
		}
	}
	return addrs
}

// machineWithOutdatedFounders returns a machine whose node started with a different list of founders, or nil. w.mu is
// held.
func (w *world) machineWithOutdatedFounders() *machine {
	for _, id := range w.machineIDs {
		if m := w.machines[id]; !slices.Equal(m.founders, w.founderAddrs()) {
			return m
		}
	}
	return nil
}

// rollOutFounders acts as the operator: whenever the list of founders changes, it restarts the nodes one at a time,
// and waits for each to become ready.
func (w *world) rollOutFounders() {
	for {
		time.Sleep(time.Second)
		w.mu.Lock()
		m, ending := w.machineWithOutdatedFounders(), w.runEnding
		if m == nil || m.opening || m.leaving || ending {
			w.mu.Unlock()
			if ending {
				return
			}
			continue
		}
		w.tracef("%s gets a new list of founders", m.id)
		w.stop(m, w.coinFlip())
		w.restartAsync(m)
		w.mu.Unlock()
		w.awaitNodeReady(m)
	}
}

// awaitNodeReady waits up to 20 s for the node of m to become ready.
func (w *world) awaitNodeReady(m *machine) {
	for range 20 {
		w.mu.Lock()
		p := m.process
		w.mu.Unlock()
		if p == nil {
			time.Sleep(time.Second)
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		err := p.node().Ready(ctx)
		cancel()
		if err == nil {
			return
		}
	}
}

// joinGuest adds a guest to the cluster, and usually to the list of founders. There is at most one guest at a time. At
// first the guest often reaches only the leader, which may be about to transfer leadership. The guest and the former
// leader then share an outdated view of the cluster, and one of them has no vote.
func joinGuest(w *world, _ *machine) func() {
	lead := w.leader()
	if lead == nil || w.guest() != nil {
		return func() {}
	}
	slow, wait := w.growingDelay()
	if w.chance(0.3) {
		slow, wait = nil, 0
	}
	w.setLinksLocked(lead, true, false, memnet.Link{Delay: slow})
	p, transfers := lead.process, w.chance(0.8)
	w.goroutines.Go(func() {
		time.Sleep(wait)
		if w.addGuest(lead) && transfers {
			time.Sleep(time.Duration(w.randomFloat() * float64(600*time.Millisecond)))
			w.transferWhileReading(p)
		}
	})
	return func() { w.setLinksLocked(lead, true, false, memnet.Link{}) }
}

// addGuest starts a guest that can initially reach lead, and perhaps no other machine. It returns false if no guest
// may join now.
func (w *world) addGuest(lead *machine) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.guest() != nil || !w.mayStartEmpty() {
		return false
	}
	if w.lastGuest == "" || w.coinFlip() { // otherwise reuse the name of the guest that was removed
		w.nameCounter++
		w.lastGuest = fmt.Sprintf("guest%d", w.nameCounter)
	}
	before := w.machines[w.lastGuest]
	m := w.newMachine(w.lastGuest)
	if before != nil {
		m.host = before.host // avoid the guest's original host, which will crash later; see startSuccessor
	}
	if slices.ContainsFunc(w.machineIDs, func(id string) bool { return w.machines[id].addr == m.addr }) {
		w.assignNewAddress(m) // another machine has taken its address
	}
	m.isFounder = w.chance(0.8)
	for _, id := range w.machineIDs {
		l := memnet.Link{Cut: id != lead.id && w.chance(0.85)}
		w.setLink(id, m.id, l)
		w.setLink(m.id, id, l)
	}
	w.machineIDs = append(w.machineIDs, m.id)
	w.restartAsync(m)
	w.afterRandomDelay(maxRepairDelay, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.setLinksLocked(m, true, true, memnet.Link{})
	})
	return true
}

// guest returns the machine that joined after the start, or nil. w.mu is held.
func (w *world) guest() *machine {
	if len(w.machineIDs) == w.opts.Nodes {
		return nil
	}
	return w.machines[w.machineIDs[len(w.machineIDs)-1]]
}

// removeGuest takes the guest out of the list of founders, stops it and removes it from the cluster. It retries
// until that succeeds, because a half-removed node belongs to no cluster.
func removeGuest(w *world, _ *machine) func() {
	m := w.guest()
	if m == nil || m.leaving || w.wipedMachine != nil {
		return func() {}
	}
	m.isFounder = false
	founders := slices.Clone(w.machineIDs[:w.opts.Nodes])
	w.goroutines.Go(func() {
		for !w.tryRetire(m) {
			time.Sleep(100 * time.Millisecond)
		}
		for i := 0; !w.tryRemoveMember(m, founders[i%len(founders)]); i++ {
			w.restartToPassVote(m)
			time.Sleep(100 * time.Millisecond)
		}
	})
	return func() {}
}

// tryRetire stops m and marks it as leaving, and reports whether it did so. It does nothing until all nodes have a list
// of founders without m, and m has lost its vote. With a registry, m need not have lost its vote.
func (w *world) tryRetire(m *machine) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	lead := w.leader()
	mayVote := lead == nil || lead == m || slices.ContainsFunc(lead.process.node().Status().Members, func(s raftlease.Member) bool {
		return s.ID == m.id && s.Voter
	})
	if (w.machineWithOutdatedFounders() != nil || m.opening || (mayVote && w.registry == nil)) && !w.runEnding {
		return false
	}
	m.leaving = true
	if m.place != nil {
		m.place.SetLeaving(true)
	}
	w.stop(m, w.coinFlip())
	return true
}

// restartToPassVote starts the retired m once more if the other nodes have no majority without it. It then closes m
// gracefully, so that m passes on its vote. A cluster with only one or two voters cannot remove a stopped voter.
func (w *world) restartToPassVote(m *machine) {
	w.mu.Lock()
	if m.opening || !w.neededForQuorum(m) {
		w.mu.Unlock()
		return
	}
	m.opening = true
	p := w.newProcess(m, m.id+".recalled")
	w.mu.Unlock()
	defer p.cancel()
	if node, err := w.openNode(m, p); err == nil { // otherwise the previous process is still closing
		w.tracef("node %s starts, to pass its vote on", p.name)
		ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
		defer cancel()
		_ = node.Ready(ctx)
		w.tracef("node %s has stopped: %v", p.name, w.closeNode(p, node))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	m.disk.detach(p)
	m.opening = false
}

// neededForQuorum reports whether the cluster record lists m as the only voter, or as one of two. w.mu is held.
func (w *world) neededForQuorum(m *machine) bool {
	if w.registry == nil || m.lastProcess == nil {
		return false
	}
	isServerOfM := func(v cluster.Voter) bool { return ownerIsServer(m.lastProcess.node().Owner(), v.Server) }
	return slices.ContainsFunc(w.registry.Record().Voters, func(voters []cluster.Voter) bool {
		return len(voters) <= 2 && slices.ContainsFunc(voters, isServerOfM)
	})
}

// tryRemoveMember requests the removal of m from the node whose ID is via. It returns true if m was removed or the run
// is over.
func (w *world) tryRemoveMember(m *machine, via string) bool {
	w.mu.Lock()
	p, ending := w.machines[via].process, w.runEnding
	w.mu.Unlock()
	if ending || p == nil {
		return ending
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if p.node().RemoveMember(ctx, m.id) != nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tracef("%s is no longer a member", m.id)
	if m.place != nil {
		m.place.End()
	}
	w.machineIDs = slices.DeleteFunc(w.machineIDs, func(id string) bool { return id == m.id })
	return true
}

// allMachines returns the machines of the cluster. w.mu is held.
func (w *world) allMachines() []*machine {
	all := make([]*machine, len(w.machineIDs))
	for i, id := range w.machineIDs {
		all[i] = w.machines[id]
	}
	return all
}

// memberIDs returns the IDs of the machines of the cluster. It takes w.mu.
func (w *world) memberIDs() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.machineIDs)
}
