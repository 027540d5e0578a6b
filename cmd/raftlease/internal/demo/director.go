package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/fence"
)

// The parameters of the demo's job.
const (
	leaseName     = "demo/job"
	ttl           = 3 * time.Second
	writeInterval = 250 * time.Millisecond
	stepTimeout   = 60 * time.Second // for each step of a scenario
)

var (
	nodeIDs      = []string{"a", "b", "c"}
	sqlWorkerIDs = []string{"x", "y"}
)

// workerGroup is a set of workers that compete for one lease, either on the three nodes or on the SQL table.
type workerGroup struct {
	members     map[string]*process // the most recent process for each ID
	gate        *fence.Gate         // fences the resource that the workers write to
	ledger      ledger
	printEvents bool // whether the narrator prints the group's events
}

func newGroup(narrated bool) *workerGroup {
	return &workerGroup{members: map[string]*process{}, gate: fence.NewGate(fence.NewMemory()), printEvents: narrated}
}

// director runs the scenarios. It runs in one goroutine, and handleReport processes all reports of the children.
type director struct {
	dir               string
	narrator          *narrator
	processAttributes *syscall.SysProcAttr // for the child processes
	peers             map[string]string
	listeners         map[string]*os.File // by node ID; a listener stays open while its node is dead

	processes     []*process // every child that was started
	outputReaders sync.WaitGroup
	reports       chan childReport

	clusterGroup, sqlGroup *workerGroup
	pageProxy              *pageProxy
	backedUpNodes          []string // the nodes whose data directory has a backup

	jeopardyToken uint64 // the token of the last grant that was reported to be in jeopardy
	failure       error  // an unexpected failure of a child or of the resource
}

// choosePorts gives each node a different free port, and keeps the ports open if the nodes can inherit them.
func (d *director) choosePorts() error {
	for _, id := range nodeIDs {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return fmt.Errorf("listen for node %s: %w", id, err)
		}
		defer ln.Close()
		d.peers[id] = ln.Addr().String()
		if inheritsListener {
			d.listeners[id], err = ln.(*net.TCPListener).File()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// startNode starts a node on its data directory.
func (d *director) startNode(id string) error {
	return d.launch(d.clusterGroup, childConfig{ID: id, Dir: d.nodeDir(id), Peers: d.peers}, d.listeners[id])
}

// killNode kills a node, and returns its process.
func (d *director) killNode(id string) *process {
	node := d.clusterGroup.members[id]
	node.killed = true
	d.pageProxy.markUnavailable(id)
	node.kill()
	return node
}

// waitUntil handles reports until ok returns true. After stepTimeout, it returns an error that quotes what.
func (d *director) waitUntil(ctx context.Context, what string, ok func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout, fmt.Errorf("timed out after %v waiting until %s", stepTimeout, what))
	defer cancel()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for !ok() {
		select {
		case <-ticker.C:
		case s := <-d.reports:
			d.handleReport(ctx, s)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := errors.Join(d.failure, d.narrator.err); err != nil {
			return err
		}
	}
	return nil
}

// runFor handles reports for the given time.
func (d *director) runFor(ctx context.Context, duration time.Duration) error {
	end := now() + duration
	return d.waitUntil(ctx, "the pause ends", func() bool { return now() >= end })
}

// handleReport records a child's report in the ledger, and narrates it.
func (d *director) handleReport(ctx context.Context, s childReport) {
	p, g := s.sender, s.sender.group
	if p.killed && (s.Kind == reportWrite || s.Kind == reportState) {
		return // the narrator has already reported the kill
	}
	announce := func(event, format string, args ...any) {
		if g.printEvents {
			d.narrator.announce(event, p.node, s.Token, format, args...)
		}
	}
	switch s.Kind {
	case reportHeld:
		g.ledger.tenures = append(g.ledger.tenures, tenure{node: p.node, token: s.Token, startedAt: s.At, deadline: s.Until})
		announce("held", "acquired the lease")
	case reportRenewed:
		if t := g.ledger.findTenure(p.node, s.Token); t != nil {
			t.deadline = max(t.deadline, s.Until)
		}
	case reportJeopardy:
		if g.printEvents && d.jeopardyToken != s.Token {
			d.jeopardyToken = s.Token
			announce("jeopardy", "could not renew the lease; it expires in %v", roundToMillisecond(s.Left))
		}
	case reportEnded:
		if t := g.ledger.findTenure(p.node, s.Token); t != nil {
			t.stoppedAt = s.At
		}
		announce("ended", "stopped the job: %s", s.Why)
	case reportWrite:
		d.handleWrite(ctx, s)
	case reportPage:
		d.pageProxy.addNode(p.node, s.Addr)
	case reportState:
		led, leads := p.state.State == "leader", s.State == "leader"
		p.state = s.report
		if leads && !led {
			announce("state", "became the leader in term %d", s.Term)
		} else if led && !leads {
			announce("state", "is no longer the leader")
		}
	case reportRefused:
		p.refused = true
	case reportExited:
		p.exited = true
		if !p.killed && !p.rejectedItsBackup() {
			d.failure = fmt.Errorf("node %s exited unexpectedly: %s\n%s", p.node, s.Why, p.log.String())
		}
	}
}

// handleWrite acts as the shared resource, which rejects stale tokens (G7).
func (d *director) handleWrite(ctx context.Context, s childReport) {
	id, g := s.sender.node, s.sender.group
	err := g.gate.Check(ctx, leaseName, s.Token)
	stale, rejected := errors.AsType[*fence.StaleError](err)
	if err != nil && !rejected {
		d.failure = fmt.Errorf("write to the resource: %w", err)
		return
	}
	g.ledger.writes = append(g.ledger.writes, resourceWrite{id, s.Token, s.At, err == nil, s.Late})
	switch {
	case !g.printEvents:
	case rejected:
		d.narrator.announce("refused", id, s.Token, "write rejected by the resource, which has seen token %d", stale.Highest)
	case s.Late:
		d.narrator.announce("accepted", id, s.Token, "stale write accepted by the resource")
	case g == d.clusterGroup: // the writes of both jobs would clutter the output
		d.narrator.countWrite(id, s.Token)
	}
}

// activeHolder returns the cluster's latest tenure, and whether its holder is known to be working.
func (d *director) activeHolder() (tenure, bool) {
	t, ok := d.clusterGroup.ledger.lastTenure()
	if !ok || t.stoppedAt != 0 || d.clusterGroup.members[t.node].killed {
		return t, false
	}
	return t, slices.ContainsFunc(d.clusterGroup.ledger.writes, func(w resourceWrite) bool { return w.token == t.token && w.accepted })
}

// agreedLeader returns the leader, and whether all nodes follow it.
func (d *director) agreedLeader() (leader string, ok bool) {
	for _, p := range d.clusterGroup.members {
		if p.killed || p.state.Leader == "" || (leader != "" && p.state.Leader != leader) {
			return "", false
		}
		leader = p.state.Leader
	}
	lead := d.clusterGroup.members[leader]
	return leader, lead != nil && lead.state.State == "leader"
}

// close kills all child processes and waits for them to exit. Children have no graceful shutdown.
func (d *director) close() {
	for _, p := range d.processes {
		p.kill()
	}
	go func() {
		d.outputReaders.Wait()
		close(d.reports)
	}()
	for range d.reports { // drain until all have exited
	}
	for _, ln := range d.listeners {
		ln.Close()
	}
}
