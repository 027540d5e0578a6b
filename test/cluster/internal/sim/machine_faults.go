package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// closeUnderLoad closes or reopens a node while many calls to it are in flight.
func closeUnderLoad(w *world, m *machine) func() {
	p := m.process
	if p == nil || m.opening {
		return noop
	}
	w.nameCounter++
	batch, reopen := w.nameCounter, w.coinFlip()
	n := 10 + int(w.randomFloat()*300)
	wait := time.Duration(w.randomFloat() * float64(10*time.Millisecond)).Truncate(delayGranularity)
	w.tracef("%d callers of %s, which closes", n, p.name)
	for i := range n {
		h := w.newHolder(p, fmt.Sprintf("rush-%d.%d", batch, i))
		w.goroutines.Go(func() { h.holdBriefly(h.ownerName) })
	}
	w.goroutines.Go(func() {
		time.Sleep(wait)
		w.mu.Lock()
		defer w.mu.Unlock()
		if m.process != p {
			return
		}
		if reopen {
			w.reopen(m)
		} else {
			w.stop(m, false)
		}
	})
	return func() { w.restartAsync(m) }
}

// holdBriefly acquires a lease, writes data under it and releases it.
func (h *holder) holdBriefly(name string) {
	if !h.sleep(h.randomDuration(0, 10*time.Millisecond).Truncate(delayGranularity)) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	g, err := h.store().Acquire(ctx, name, h.ownerName, time.Second)
	if err != nil {
		return
	}
	tracker := h.trackHold(g)
	defer h.endHold(tracker)
	h.put(g)
	h.release(g)
}

// connect sets healthy links between m and all other machines. w.mu is held.
func (w *world) connect(m *machine) {
	for _, id := range w.machineIDs {
		if id != m.id {
			w.setLink(id, m.id, memnet.Link{})
			w.setLink(m.id, id, memnet.Link{})
		}
	}
}

// changeAddresses gives one node or all nodes a new address, or swaps the addresses of two. It does nothing while a
// node has an empty disk, because such a node can find the others only at its configured addresses.
func changeAddresses(w *world, m *machine) func() {
	starting := slices.ContainsFunc(w.machineIDs, func(id string) bool { return w.machines[id].opening })
	if w.wipedMachine != nil || w.clusterForming || starting || w.machineWithOutdatedFounders() != nil {
		return noop
	}
	moved := []*machine{m}
	other := w.randomOther(m)
	switch {
	case w.coinFlip():
		w.hosts.vacate(m.addr)
		w.assignNewAddress(m)
	case w.coinFlip() && other != nil:
		moved = append(moved, other)
		swapAddresses(m, other)
	default:
		moved = nil
		for _, id := range w.machineIDs {
			moved = append(moved, w.machines[id])
			w.hosts.vacate(w.machines[id].addr)
			w.assignNewAddress(w.machines[id])
		}
	}
	for _, m := range moved {
		w.stop(m, w.coinFlip())
		w.tracef("%s is at %s", m.id, m.addr)
	}
	return func() {
		for _, m := range moved {
			w.restartAsync(m)
		}
	}
}

// swapAddresses gives each of two machines the address of the other. world.mu is held.
func swapAddresses(a, b *machine) {
	a.addr, b.addr = b.addr, a.addr
	if a.place != nil {
		a.place.Move(strings.TrimSuffix(a.addr, port))
		b.place.Move(strings.TrimSuffix(b.addr, port))
	}
}

func (w *world) assignNewAddress(m *machine) {
	w.addrCounter++
	host := fmt.Sprintf("%s-%d", m.id, w.addrCounter)
	m.addr = host + port
	if m.place != nil {
		m.place.Move(host)
	}
}

// startForeignNode crashes a node and starts a node of another cluster at its address. It does nothing while a new
// client is connecting, because that client could not know which cluster is the right one.
func startForeignNode(w *world, m *machine) func() {
	if m.opening || w.connectingClients > 0 {
		return noop
	}
	w.foreignNodeCount++
	w.stop(m, true)
	w.nameCounter++
	foreign := w.newMachine(fmt.Sprintf("stranger%d", w.nameCounter))
	w.connect(foreign)
	p := w.newProcess(foreign, foreign.id)
	w.processes = slices.DeleteFunc(w.processes, func(other *process) bool { return other == p }) // p is not affected when the simulated cluster is lost
	addr := m.addr
	done := make(chan struct{})
	w.goroutines.Go(func() {
		defer p.cancel()
		node, err := hosted.Open(raftlease.Config{ID: m.id, Dir: foreign.id, Listen: addr, Cluster: raftlease.Alone(), Logger: w.opts.Logger}, host.Host{
			Network: p.net, Disk: processDisk{foreign.disk, p}, Holder: foreign.clock, Granter: foreign.clock.elapsed, SnapshotEvery: defaultSnapshotEvery,
		})
		if err != nil {
			w.reportViolation(fmt.Errorf("start a cluster of one at %s: %w", addr, err))
			return
		}
		<-done
		_ = w.closeNode(p, node)
	})
	return func() {
		w.foreignNodeCount--
		close(done)
		w.restartAsync(m)
	}
}

// wipeDisk crashes a node and replaces its disk with an empty one. The node becomes a new server with the same node ID.
// Only one disk is lost at a time, because two would be a majority. For a few seconds after a removal only two voters
// remain, and wipeDisk does not wipe either of them.
func wipeDisk(w *world, m *machine) func() {
	if g := w.guest(); w.wipedMachine != nil || w.opts.Nodes < 3 || w.neededForQuorum(m) || m.leaving || m.opening || w.machineWithOutdatedFounders() != nil || (g != nil && (g.leaving || g.process == nil)) || !w.mayStartEmpty() {
		return noop
	}
	w.stop(m, true)
	w.wipedMachine, m.disk = m, w.newDisk(m)
	w.assignPlace(m)
	w.goroutines.Go(func() { w.awaitVoteRestored(m) })
	return func() { w.restartAsync(m) }
}

// awaitVoteRestored waits until m and all other nodes are voters again and m's former server is gone, and then clears
// w.wipedMachine. It reads m's own status, once m has applied all committed entries. Only m can distinguish its old
// server from its new one, because the other nodes list both under the same node ID.
//
// While a disk is lost, two of three voters remain, and one of them gives up its vote because two voters tolerate
// no more failures than one. So no other disk may be lost until all nodes vote again.
func (w *world) awaitVoteRestored(m *machine) {
	for done := false; !done; time.Sleep(500 * time.Millisecond) {
		w.mu.Lock()
		if lead := w.leader(); lead != nil && m.process != nil {
			status := m.process.node().Status()
			if w.membershipComplete(status) && status.AppliedIndex >= lead.process.node().Status().CommitIndex {
				w.wipedMachine = nil
				w.tracef("%s and all other nodes are voters again", m.id)
			}
		}
		done = w.wipedMachine != m || w.runEnding
		w.mu.Unlock()
	}
}

// membershipComplete reports whether a node's status lists all machines as members, with enough voters. w.mu is
// held.
func (w *world) membershipComplete(status raftlease.Status) bool {
	members, voters := 0, 0
	for _, s := range status.Members {
		if !slices.Contains(w.machineIDs, s.ID) {
			continue
		}
		if s.ID == status.ID && !ownerIsServer(status.Owner, s.Server) {
			return false // this member is the server of the node's former disk
		}
		members++
		if s.Voter {
			voters++
		}
	}
	return members == len(w.machineIDs) && voters >= w.opts.Nodes
}

// ownerIsServer reports whether the owner name and the server ID belong to the same node.
func ownerIsServer(owner, server string) bool {
	return strings.HasPrefix(server, owner[strings.LastIndex(owner, "-")+1:])
}
