package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/lease"
)

// The piece that is played.
const (
	leaseName = "demo/job"
	ttl       = 3 * time.Second
	tick      = 250 * time.Millisecond
	patience  = 60 * time.Second // for anything that has to happen
)

var (
	nodes        = []string{"a", "b", "c"}
	tableWorkers = []string{"x", "y"}
)

// group is the workers that compete for one lease: those of the three nodes, or
// those of the SQL table.
type group struct {
	members map[string]*process // the last that was started of each
	gate    *fence.Gate         // of the resource that they write to
	ledger  ledger
	told    bool // what happens to them is told
}

func newGroup(told bool) *group {
	return &group{members: map[string]*process{}, gate: fence.NewGate(fence.NewMemory()), told: told}
}

// director plays the acts. It is one goroutine: all reports of the children go
// through take.
type director struct {
	dir        string
	say        *narrator
	attributes *syscall.SysProcAttr // of the children
	peers      map[string]string
	listeners  map[string]*os.File // of the nodes, also while they are dead

	processes []*process // all that were ever started
	running   sync.WaitGroup
	reports   chan spoken

	cluster, table *group
	pages          *pages

	jeopardy uint64 // the token whose jeopardy was told
	fault    error  // of a child that nobody disturbed
}

// listen opens the port of a node.
func (d *director) listen(id string) error {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen for node %s: %w", id, err)
	}
	defer ln.Close()
	d.peers[id] = ln.Addr().String()
	d.listeners[id], err = ln.(*net.TCPListener).File()
	return err
}

// startNode starts a node on its data directory.
func (d *director) startNode(id string) error {
	return d.launch(d.cluster, part{ID: id, Dir: filepath.Join(d.dir, id), Peers: d.peers}, d.listeners[id])
}

// until takes what is said until ok, which has to happen in time.
func (d *director) until(ctx context.Context, what string, ok func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("timed out after %v waiting until %s", patience, what))
	defer cancel()
	again := time.NewTicker(look)
	defer again.Stop()
	for !ok() {
		select {
		case <-again.C:
		case s := <-d.reports:
			d.take(ctx, s)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := errors.Join(d.fault, d.say.err); err != nil {
			return err
		}
	}
	return nil
}

// let goes on for a while.
func (d *director) let(ctx context.Context, pass time.Duration) error {
	over := now() + pass
	return d.until(ctx, "the pause ends", func() bool { return now() >= over })
}

// take takes in a report.
func (d *director) take(ctx context.Context, s spoken) {
	p, g := s.by, s.by.group
	if p.killed && (s.Kind == reportWrite || s.Kind == reportState) {
		return // it is told already that this has ended
	}
	say := func(event, format string, args ...any) {
		if g.told {
			d.say.say(event, p.node, s.Token, format, args...)
		}
	}
	switch s.Kind {
	case reportHeld:
		g.ledger.tenures = append(g.ledger.tenures, tenure{node: p.node, token: s.Token, from: s.At, until: s.Until})
		say("held", "acquired the lease")
	case reportRenewed:
		if t := g.ledger.find(p.node, s.Token); t != nil {
			t.until = max(t.until, s.Until)
		}
	case reportJeopardy:
		if g.told && d.jeopardy != s.Token {
			d.jeopardy = s.Token
			say("jeopardy", "could not renew the lease; it expires in %v", ms(s.Left))
		}
	case reportEnded:
		if t := g.ledger.find(p.node, s.Token); t != nil {
			t.ended = s.At
		}
		say("ended", "stopped the job: %s", s.Why)
	case reportWrite:
		d.write(ctx, s)
	case reportPage:
		d.pages.opens(p.node, s.Addr)
	case reportState:
		led, leads := p.state.State == "leader", s.State == "leader"
		p.state = s.report
		if leads && !led {
			say("state", "became the leader in term %d", s.Term)
		} else if led && !leads {
			say("state", "is no longer the leader")
		}
	case reportExited:
		if !p.killed {
			d.fault = fmt.Errorf("node %s exited unexpectedly: %s\n%s", p.node, s.Why, p.log.String())
		}
	}
}

// write is the resource: it compares tokens (G7).
func (d *director) write(ctx context.Context, s spoken) {
	id, g := s.by.node, s.by.group
	err := g.gate.Check(ctx, leaseName, s.Token)
	if err != nil && !errors.Is(err, lease.ErrLost) {
		d.fault = fmt.Errorf("write to the resource: %w", err)
		return
	}
	g.ledger.writes = append(g.ledger.writes, written{id, s.Token, s.At, err == nil, s.Late})
	switch {
	case !g.told:
	case err != nil:
		d.say.say("refused", id, s.Token, "write rejected by the resource: %v", err)
	case s.Late:
		d.say.say("accepted", id, s.Token, "stale write accepted by the resource")
	case g == d.cluster: // two jobs that tick are more than anybody reads
		d.say.ticked(id, s.Token)
	}
}

// holder is the last tenure on the cluster, if its holder is known to be at work.
func (d *director) holder() (tenure, bool) {
	t, ok := d.cluster.ledger.last()
	if !ok || t.ended != 0 || d.cluster.members[t.node].killed {
		return t, false
	}
	return t, slices.ContainsFunc(d.cluster.ledger.writes, func(w written) bool { return w.token == t.token && w.good })
}

// ready reports whether all nodes follow one leader among them, which it returns.
func (d *director) ready() (leader string, ok bool) {
	for _, p := range d.cluster.members {
		if p.killed || p.state.Leader == "" || leader != "" && p.state.Leader != leader {
			return "", false
		}
		leader = p.state.Leader
	}
	lead := d.cluster.members[leader]
	return leader, lead != nil && lead.state.State == "leader"
}

// close kills all children, which is how they are used to end.
func (d *director) close() {
	for _, p := range d.processes {
		p.kill()
	}
	go func() {
		d.running.Wait()
		close(d.reports)
	}()
	for range d.reports { // until all have exited
	}
	for _, ln := range d.listeners {
		ln.Close()
	}
}
