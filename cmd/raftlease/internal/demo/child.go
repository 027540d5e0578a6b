package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// child is one process of the demo: a worker together with its node, or a worker on the SQL table.
type child struct {
	commands *json.Decoder
	network  partitionableNetwork

	mu  sync.Mutex // guards out
	out *json.Encoder
}

// pollInterval is how often a child reads its node's state or asks for the SQL lease, and how often the director checks
// a condition.
const pollInterval = 50 * time.Millisecond

// Child runs one child process of the demo. It reads its configuration and commands from in,
// writes reports to out, and writes its node's warnings to log. It blocks until ctx ends, its store
// closes, or in reaches EOF because the parent has exited. Usually [Run] kills it first.
func Child(ctx context.Context, in io.Reader, out, log io.Writer) error {
	c := &child{commands: json.NewDecoder(in), out: json.NewEncoder(out)}
	var p childConfig
	if err := c.commands.Decode(&p); err != nil {
		return fmt.Errorf("read the configuration from stdin: %w; this command is internal, run \"raftlease demo\" instead", err)
	}
	if p.Table != "" {
		return c.workOnTable(ctx, p)
	}
	err := c.workOnNode(ctx, p, log)
	if errors.Is(err, raftlease.ErrDirectory) {
		c.report(report{Kind: reportRefused})
	}
	return err
}

func (c *child) workOnNode(ctx context.Context, p childConfig, log io.Writer) error {
	machine := host.Machine(p.Dir)
	c.network.machine, machine.Network = machine.Network, &c.network
	n, err := hosted.Open(raftlease.Config{
		ID: p.ID, Dir: p.Dir, Listen: p.Peers[p.ID], Cluster: raftlease.Founders(slices.Collect(maps.Values(p.Peers))...),
		Logger: hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Warn}),
	}, machine)
	if err != nil {
		return err
	}
	defer n.Close()
	closePage, err := c.openPage(n)
	if err != nil {
		return err
	}
	defer closePage()
	var state sync.WaitGroup
	defer state.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	state.Go(func() { c.reportStateChanges(ctx, n) })
	return errors.Join(c.competeForLease(ctx, n, p.ID), n.Err())
}

func (c *child) workOnTable(ctx context.Context, p childConfig) error {
	db, err := openDatabase(p.Table)
	if err != nil {
		return err
	}
	defer db.Close()
	store, err := sqlstore.Open(db, sqlstore.SQLite)
	if err != nil {
		return err
	}
	if err := store.Migrate(ctx); err != nil {
		return err
	}
	return c.competeForLease(ctx, store, p.ID)
}

// reportStateChanges reports the state of the node whenever it changes.
func (c *child) reportStateChanges(ctx context.Context, n *raftlease.Node) {
	var last report
	for ctx.Err() == nil {
		s := n.Status()
		r := report{Kind: reportState, State: s.State, Leader: s.Leader, Term: s.Term, NextToken: s.NextToken}
		if r != last {
			last = r
			c.report(r)
		}
		wait.Sleep(ctx, pollInterval)
	}
}

// competeForLease repeatedly acquires the lease and runs the job, until ctx ends, the store closes or stdin ends. The
// owner name begins with id.
func (c *child) competeForLease(ctx context.Context, store lease.Store, id string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { // ends with stdin, or with the process
		cancel(fmt.Errorf("read commands from the parent process: %w", c.executeCommands()))
	}()
	job := lease.Job{Name: leaseName, Owner: fmt.Sprintf("%s/%d", id, os.Getpid()), TTL: ttl, Poll: pollInterval, Events: c.reportHoldEvent}
	return errors.Join(lease.RunLoop(ctx, store, job, c.runJob), context.Cause(ctx))
}

// executeCommands executes the director's commands until stdin ends.
func (c *child) executeCommands() error {
	for {
		var o childCommand
		if err := c.commands.Decode(&o); err != nil {
			return err
		}
		switch o.Do {
		case commandPartition:
			c.network.partition.Lock()
		case commandHeal:
			c.network.partition.Unlock()
		case commandStaleWrite: // like a worker that was frozen between its check and its write (G7)
			c.report(report{Kind: reportWrite, At: now(), Token: o.Token, Late: true})
		}
	}
}

// runJob writes to the resource at every tick, with the token of its grant. It checks the grant before each
// write.
func (c *child) runJob(ctx context.Context, g lease.Grant) error {
	c.report(report{Kind: reportHeld, At: now(), Token: g.Token, Until: sharedDeadline(g)})
	ticks := time.NewTicker(writeInterval)
	defer ticks.Stop()
	for {
		at := now() // read the time first, so that a successful check proves that the grant was live at this time
		err := g.Check()
		if err == nil {
			c.report(report{Kind: reportWrite, At: at, Token: g.Token})
			select {
			case <-ticks.C:
				continue
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
		why := err.Error()
		if lost := (*lease.LostError)(nil); errors.As(err, &lost) {
			why = "lease lost (" + string(lost.Reason) + ")"
		}
		c.report(report{Kind: reportEnded, At: now(), Token: g.Token, Why: why})
		return nil
	}
}

// reportHoldEvent reports renewals and jeopardy.
func (c *child) reportHoldEvent(e lease.HoldEvent) {
	switch e.Kind {
	case lease.HoldRenewed:
		c.report(report{Kind: reportRenewed, Token: e.Grant.Token, Until: sharedDeadline(e.Grant)})
	case lease.HoldJeopardy:
		c.report(report{Kind: reportJeopardy, Token: e.Grant.Token, Left: e.Remaining})
	}
}

func (c *child) report(r report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.out.Encode(r) // if the parent has exited, the end of stdin stops the child
}

// deadlineTolerance is the maximum error of a reported deadline, which may be early but never late.
const deadlineTolerance = time.Millisecond

// sharedDeadline converts the deadline of g to the clock that all processes share (see now). The result is at most
// deadlineTolerance early, because the process may be descheduled between its readings of the two clocks.
func sharedDeadline(g lease.Grant) time.Duration {
	for {
		before := now()
		left := g.Remaining()
		if now()-before < deadlineTolerance {
			return before + left
		}
	}
}
