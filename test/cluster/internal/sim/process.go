package sim

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// process is one run of a program: its holders, and the node or client that they call. The node may be closed and
// reopened within one process. The holders keep relying on their grants meanwhile.
type process struct {
	name        string // unique within a run
	host        string
	clock       *machineClock
	crashed     atomic.Bool // the process has crashed, so its results are ignored
	net         *processNetwork
	ctx         context.Context // the context of its holders
	cancel      context.CancelFunc
	currentNode atomic.Pointer[raftlease.Node] // the most recently opened node; nil in a client process
	client      *client.Client
	jobStores   sync.Map // the *jobRecorder of each node or client

	era       int           // the era in which the process started; see tokenChecker
	dateError time.Duration // how far off the date is that its node reads
}

// store is the part of a node or client that holders use.
type store interface {
	lease.Store
	lease.MultiStore
	lease.Waiter
	lease.Inspector
	lease.DataStore
}

// newProcess creates a process on m. w.mu is held.
func (w *world) newProcess(m *machine, name string) *process {
	p := &process{name: name, host: m.host, clock: m.clock, era: w.tokens.currentEra(), dateError: m.dateError}
	w.processes = append(w.processes, p)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.net = &processNetwork{Network: w.network.Host(m.host), host: m.host, hosts: &w.hosts, dns: w.dns, crashed: &p.crashed}
	return p
}

// store returns the process's client, or its current node.
func (p *process) store() store {
	if p.client != nil {
		return p.client
	}
	return p.node()
}

// node returns the node that was opened last.
func (p *process) node() *raftlease.Node { return p.currentNode.Load() }

const (
	// closeLimit is the longest time that Node.Close may take, including its waits for jobs, the disk, Raft and calls.
	closeLimit = 30 * time.Second
	// hangTimeout is the time after which a call is assumed never to return.
	hangTimeout = 5 * time.Minute
)

// closeNode closes node, and reports a violation if that takes longer than closeLimit.
func (w *world) closeNode(p *process, node *raftlease.Node) error {
	var err error
	if took := w.timeCall(closeLimit, "close node "+p.name, func() { err = node.Close() }); took > closeLimit {
		w.reportViolation(fmt.Errorf("close node %s: it took %v, want at most %v", p.name, took, closeLimit))
	}
	return err
}

// timeCall calls f and returns how long it took. If f runs for longer than limit plus hangTimeout, timeCall panics with
// all stacks, because a hung call cannot be stopped and would keep the run from ending.
func (w *world) timeCall(limit time.Duration, what string, f func()) time.Duration {
	began := time.Now()
	watchdog := time.AfterFunc(limit+hangTimeout, func() { w.panicOnHang(what) })
	defer watchdog.Stop()
	f()
	return time.Since(began)
}
