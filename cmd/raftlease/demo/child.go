package demo

import (
	"context"
	"database/sql"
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
	_ "modernc.org/sqlite" // driver "sqlite"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// child is one process of the demo: a worker, and the node that it works on unless
// that is a SQL table.
type child struct {
	orders  *json.Decoder
	network network

	mu  sync.Mutex // guards out
	out *json.Encoder
}

// look is how often a child looks at the state of its node.
const look = 50 * time.Millisecond

// Child runs one child process of the demo. It reads its configuration and commands from in,
// writes reports to out, and writes its node's warnings to log. It blocks until ctx ends, its store
// closes, or in reaches EOF because the parent has exited. Usually [Run] kills it first.
func Child(ctx context.Context, in io.Reader, out, log io.Writer) error {
	c := &child{orders: json.NewDecoder(in), out: json.NewEncoder(out)}
	var p part
	if err := c.orders.Decode(&p); err != nil {
		return fmt.Errorf("read the configuration from stdin: %w; this command is internal, run \"raftlease demo\" instead", err)
	}
	if p.Table != "" {
		return c.workOnTable(ctx, p)
	}
	return c.workOnNode(ctx, p, log)
}

func (c *child) workOnNode(ctx context.Context, p part, log io.Writer) error {
	on := host.Machine(p.Dir)
	c.network.machine, on.Network = on.Network, &c.network
	n, err := raftlease.OpenOn(raftlease.Config{
		ID: p.ID, Dir: p.Dir, Listen: p.Peers[p.ID], Cluster: raftlease.Founders(slices.Collect(maps.Values(p.Peers))...),
		Logger: hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Warn}),
	}, on)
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
	state.Go(func() { c.tellState(ctx, n) })
	return errors.Join(c.work(ctx, n, p.ID), n.Err())
}

func (c *child) workOnTable(ctx context.Context, p part) error {
	db, err := sql.Open("sqlite", "file:"+p.Table+"?_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)")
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
	return c.work(ctx, store, p.ID)
}

// tellState reports the state of the node whenever it changes.
func (c *child) tellState(ctx context.Context, n *raftlease.Node) {
	ticks := time.NewTicker(look)
	defer ticks.Stop()
	var last report
	for ctx.Err() == nil {
		s := n.Status()
		r := report{Kind: reportState, State: s.State, Leader: s.Leader, Term: s.Term, NextToken: s.NextToken}
		if r != last {
			last = r
			c.report(r)
		}
		select {
		case <-ticks.C:
		case <-ctx.Done():
		}
	}
}

// work competes for the lease until ctx, the store or the orders end. id begins the name of
// the owner, for whoever looks.
func (c *child) work(ctx context.Context, store lease.Store, id string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { // ends with the orders, at the latest with the process
		cancel(fmt.Errorf("read commands from the parent process: %w", c.obey()))
	}()
	job := lease.Job{Name: leaseName, Owner: fmt.Sprintf("%s/%d", id, os.Getpid()), TTL: ttl, Events: c.event}
	return errors.Join(lease.RunLoop(ctx, store, job, c.hold), context.Cause(ctx))
}

// obey carries out orders until there are no more.
func (c *child) obey() error {
	for {
		var o order
		if err := c.orders.Decode(&o); err != nil {
			return err
		}
		switch o.Do {
		case orderCut:
			c.network.cut.Lock()
		case orderHeal:
			c.network.cut.Unlock()
		case orderLate: // as a worker does that was frozen between its check and its act (G7)
			c.report(report{Kind: reportWrite, At: now(), Token: o.Token, Late: true})
		}
	}
}

// hold is the job: it writes to the resource at every tick, under the token of
// its grant, and looks at the grant right before.
func (c *child) hold(ctx context.Context, g lease.Grant) error {
	c.report(report{Kind: reportHeld, At: now(), Token: g.Token, Until: deadline(g)})
	ticks := time.NewTicker(tick)
	defer ticks.Stop()
	for {
		at := now() // before the check, so that it holds for this moment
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

// event reports what happens to the hold beside the job.
func (c *child) event(e lease.HoldEvent) {
	switch e.Kind {
	case lease.HoldRenewed:
		c.report(report{Kind: reportRenewed, Token: e.Grant.Token, Until: deadline(e.Grant)})
	case lease.HoldJeopardy:
		c.report(report{Kind: reportJeopardy, Token: e.Grant.Token, Left: e.Remaining})
	}
}

func (c *child) report(r report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.out.Encode(r) // without a reader the orders have ended too
}

// blur is how much earlier than it is a deadline may be reported.
const blur = time.Millisecond

// deadline returns the reading of now at which g is over, or one up to blur
// before: two clocks are read, and the process may be held up in between.
func deadline(g lease.Grant) time.Duration {
	for {
		before := now()
		left := g.Remaining()
		if now()-before < blur {
			return before + left
		}
	}
}
