package sim

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/node/host"
)

const (
	port                  = ":7400"
	defaultSnapshotEvery  = 40              // in log entries; low enough that every run takes snapshots
	frequentSnapshotEvery = 4               // in log entries; used in runs with the fault "diverged log"
	maxRestartDelay       = 2 * time.Second // the longest time that a supervisor waits before a restart
)

// machine is a simulated computer. It outlives the processes on it. Its mutable fields are guarded by world.mu,
// unless they are atomic.
type machine struct {
	id          string
	host        string // the machine's name in the network; changes when the disk moves
	clock       *machineClock
	disk        *disk
	process     *process           // the running process; nil for none
	lastProcess *process           // the most recent process, running or not
	opening     bool               // a node is being opened
	startCount  int                // the number of processes started so far
	addr        string             // the address at which other nodes reach it
	isFounder   bool               // its address is in the list of founders
	founders    []string           // the list of founders with which its node last started
	place       *clustertest.Place // the identity of its volume; nil without a registry
	leaving     bool               // it is being removed from the cluster

	dateError          time.Duration // how far off the date is for the next process
	maxSchedulingDelay atomic.Int64  // the longest scheduling delay, as a time.Duration
	starvedPeriod      busyPeriod    // active while goroutines wait for a processor
	crashLoop          crashLoop
	networkDelay       atomic.Int64 // the one-way delay to all other machines, as a time.Duration
	site               atomic.Int64 // see world.siteDistance
	writeTime          atomic.Int64 // the additional duration of a write on a healthy disk, as a time.Duration
}

// newMachine creates a machine and adds it to w.machines. w.mu is held.
func (w *world) newMachine(id string) *machine {
	m := &machine{id: id, host: id, addr: id + port, clock: &machineClock{
		rate: 1 + maxRateError*(2*w.randomFloat()-1), start: w.began, countsSuspends: w.coinFlip()}}
	m.disk = w.newDisk(m)
	for _, other := range w.machines {
		if other.id != id && other.addr == m.addr { // another machine has taken this address
			w.assignNewAddress(m)
		}
	}
	w.machines[id] = m
	w.assignPlace(m)
	return m
}

// assignPlace gives m's disk a new volume identity in the registry, and marks the previous identity as gone. w.mu is
// held.
func (w *world) assignPlace(m *machine) {
	if w.registry == nil {
		return
	}
	if m.place != nil {
		m.place.End()
	}
	m.place = w.registry.Start(strings.TrimSuffix(m.addr, port))
}

// openNode opens a node in p. It may block.
func (w *world) openNode(m *machine, p *process) (*raftlease.Node, error) {
	w.mu.Lock()
	disk, founders := m.disk, w.founderAddrs()
	m.founders = founders
	cfg := raftlease.Config{ID: m.id, Dir: m.id, Listen: m.addr, Cluster: raftlease.Founders(founders...), Logger: w.opts.Logger}
	cfg.DiskTimeout = m.diskTimeout()
	if m.place != nil {
		cfg.Cluster, cfg.Voters = cluster.Recorded(processRegistry{m.place, p}), w.opts.Nodes
	}
	w.tokens.noteNodeStart(p.dateError)
	w.mu.Unlock() // virtual time cannot advance while a goroutine waits for a mutex
	node, err := hosted.Open(cfg, host.Host{
		Network: p.net, Disk: processDisk{disk, p}, Holder: m.clock, Granter: m.clock.elapsed, SnapshotEvery: w.opts.SnapshotEvery,
		Date:  func() time.Time { return startDate.Add(time.Since(w.began) + p.dateError) },
		Yield: func() { time.Sleep(w.schedulingDelay(m)) },
		Applied: func(cluster string, prev, index, term uint64, state [32]byte) {
			w.onApplied(p, cluster, prev, index, term, state)
		},
	})
	if err != nil {
		return nil, fmt.Errorf("start node %s: %w", m.id, err)
	}
	return node, nil
}

// activateProcess makes p the process of m, and starts its holders and its supervisor. w.mu is held.
func (w *world) activateProcess(m *machine, p *process) {
	m.process, m.lastProcess = p, p
	if m.dateError == p.dateError {
		m.dateError = 0
	}
	w.tracef("node %s starts", p.name)
	for i := range w.opts.Workers {
		name := fmt.Sprintf("%s.%d", p.name, i)
		if w.coinFlip() {
			name = fmt.Sprintf("%s/%d", p.node().Owner(), i)
		}
		w.goroutines.Go(w.newHolder(p, name).runWorkload)
	}
	for i := range w.opts.Steady {
		h := w.newHolder(p, fmt.Sprintf("%s.steady-%d", p.name, i))
		w.goroutines.Go(func() { h.holdSteadily(fmt.Sprintf("of-%s-%d", m.id, i)) })
	}
	w.goroutines.Go(func() { w.supervise(m, p) })
}

// supervise watches the node of p. If the node closes by itself, as after a disk failure, supervise reopens the node or
// starts another process.
func (w *world) supervise(m *machine, p *process) {
	for {
		node := p.node()
		select {
		case <-p.ctx.Done():
			return
		case <-node.Done():
		}
		w.mu.Lock()
		if m.process != p {
			w.mu.Unlock()
			return
		}
		if p.node() == node && !m.opening { // no other goroutine is reopening the node
			w.tracef("node %s has closed by itself: %v", p.name, node.Err())
			w.checkStopCause(m, node.Err())
			m.crashLoop.noteFailure(m.disk.takeSnapshotFault())
			if w.registry != nil {
				w.tracef("the record of the cluster: %+v", w.registry.Record())
			}
			if w.coinFlip() {
				w.stop(m, true)
				w.afterRandomDelay(maxRestartDelay, func() { w.restart(m) })
				w.mu.Unlock()
				return
			}
			w.reopen(m)
		}
		w.mu.Unlock()
		time.Sleep(maxRestartDelay)
	}
}

// reopen closes the node of m and opens it again in the same process. The process's holders keep running. w.mu is held.
func (w *world) reopen(m *machine) {
	p := m.process
	if p == nil || m.opening || w.runEnding {
		return
	}
	m.opening = true
	pause := time.Duration(w.randomFloat() * float64(maxRestartDelay))
	w.closingNodes.Go(func() {
		w.tracef("node %s has closed, and opens again in the same process: %v", p.name, w.closeNode(p, p.node()))
		for {
			time.Sleep(pause)
			node, err := w.openNode(m, p)
			w.mu.Lock()
			if err != nil && m.process == p && !w.runEnding && !m.leaving {
				w.startErr = err
				w.mu.Unlock()
				pause = maxRestartDelay
				continue
			}
			m.opening = false
			if err == nil {
				p.currentNode.Store(node)
				w.tracef("node %s is open again", p.name)
			}
			gone := m.process != p || w.runEnding
			w.mu.Unlock()
			if gone {
				if err == nil {
					_ = w.closeNode(p, node)
				}
				w.afterRandomDelay(maxRestartDelay, func() { w.restart(m) })
			}
			return
		}
	})
}

// stop ends the process on m, either by a crash or gracefully. w.mu is held.
func (w *world) stop(m *machine, crash bool) {
	p := m.process
	if p == nil {
		return
	}
	w.tracef("node %s stops, crash %t", p.name, crash)
	m.process = nil
	finalStop := w.runEnding // all faults are repaired by now, so Close must succeed
	disk := m.disk
	if crash {
		p.crashed.Store(true)
		disk.detach(p)
		w.network.Crash(p.host)
	}
	w.closingNodes.Go(func() {
		err := w.closeNode(p, p.node()) // also ends the remaining goroutines of a crashed node
		p.cancel()
		w.tracef("node %s has stopped: %v", p.name, err)
		if !crash {
			disk.detach(p)
		}
		if finalStop && err != nil {
			w.reportViolation(fmt.Errorf("close node %s: %w", p.name, err))
		}
	})
	if crash {
		p.cancel()
	}
}

// restart starts the node of m unless it is running. It retries after a failure, because the previous process may
// still hold the address.
func (w *world) restart(m *machine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m.process != nil || m.opening || w.runEnding || m.leaving {
		return
	}
	m.startCount++
	m.opening = true
	p := w.newProcess(m, fmt.Sprintf("%s.%d", m.id, m.startCount))
	w.mu.Unlock() // virtual time cannot advance while a goroutine waits for a mutex
	node, err := w.openNode(m, p)
	w.mu.Lock()
	m.opening = false
	switch {
	case err != nil:
		p.cancel()
		w.startErr = err
		w.afterRandomDelay(maxRestartDelay, func() { w.restart(m) })
	case w.runEnding || m.leaving:
		w.mu.Unlock()
		p.cancel()
		if err := node.Close(); err != nil {
			w.tracef("close node %s: %v", p.name, err)
		}
		w.mu.Lock()
	default:
		p.currentNode.Store(node)
		w.activateProcess(m, p)
	}
}

// leader returns a machine whose node considers itself the leader, or nil if there is none. w.mu is held.
func (w *world) leader() *machine {
	for _, id := range w.machineIDs {
		m := w.machines[id]
		if m.process != nil && m.process.node().Status().State == "leader" {
			return m
		}
	}
	return nil
}
