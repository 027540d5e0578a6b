package compare

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

const (
	job = "job" // the lease that the workers want

	actEvery   = 10 * time.Millisecond // between a look at the grant and the act
	askEvery   = 20 * time.Millisecond // while another has the lease
	probeEvery = 25 * time.Millisecond
	probeLimit = 500 * time.Millisecond

	leaseTable, probeTable = "leases", "probes"
)

// work is a worker process.
func (c *child) work(ctx context.Context) error {
	leases, probes, done, err := c.stores()
	if err != nil {
		return err
	}
	defer done()
	c.tell("ready", 0, time.Now())
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { c.probe(ctx, probes) })
	select {
	case <-c.contend:
	case <-ctx.Done():
	}
	ask := time.NewTicker(askEvery)
	defer ask.Stop()
	for ctx.Err() == nil {
		// A refusal, a fault or a loss: whichever it was, it asks again.
		_ = lease.Run(ctx, leases, lease.Job{Name: job, Owner: c.ID, TTL: c.TTL, NoWait: true, Events: c.event}, c.act)
		select {
		case <-ask.C:
		case <-ctx.Done():
		}
	}
	return nil
}

// stores returns the store of the job, and one to try whether anything is
// granted.
func (c *child) stores() (leases, probes lease.Store, done func() error, err error) {
	if c.DSN == "" {
		cl, err := client.Open(client.Config{Addrs: c.Addrs, AttemptTimeout: time.Second, Dial: c.wires.Dial})
		if err != nil {
			return nil, nil, nil, err
		}
		return clocked{cl, c.clock}, cl, cl.Close, nil
	}
	db, dialect, err := c.database()
	if err != nil {
		return nil, nil, nil, err
	}
	l, err := sqlstore.Config{Table: leaseTable}.Open(db, dialect)
	if err != nil {
		return nil, nil, nil, err
	}
	p, err := sqlstore.Config{Table: probeTable}.Open(db, dialect)
	return clocked{l, c.clock}, p, db.Close, err
}

// database opens that of DSN, over wires that can be cut.
func (c *child) database() (*sql.DB, sqlstore.Dialect, error) {
	cfg, err := pgx.ParseConfig(c.DSN)
	if err != nil {
		return nil, sqlstore.Dialect{}, err
	}
	cfg.DialFunc = c.wires.dialAny
	db := stdlib.OpenDB(*cfg)
	db.SetMaxOpenConns(16)
	db.SetMaxIdleConns(16)
	return db, sqlstore.Postgres, nil
}

// act is the job. It works between the look at its grant and the act, so that a
// freeze always comes in between.
func (c *child) act(ctx context.Context, g lease.Grant) error {
	work := time.NewTicker(actEvery)
	defer work.Stop()
	for ctx.Err() == nil && g.Check() == nil {
		looked := time.Now()
		<-work.C
		c.tell("act", g.Token, looked)
	}
	return nil
}

func (c *child) event(e lease.HoldEvent) { c.tell(string(e.Kind), e.Grant.Token, time.Now()) }

// probe asks all the time for a lease that nobody else wants.
func (c *child) probe(ctx context.Context, s lease.Store) {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		try, cancel := context.WithTimeout(ctx, probeLimit)
		if g, err := s.Acquire(try, "probe of "+c.ID, c.ID, c.TTL); err == nil {
			c.tell("granted", g.Token, time.Now())
		}
		cancel()
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// beNode is a node process.
func (c *child) beNode(ctx context.Context) error {
	on := host.Machine(c.Dir)
	on.Network, on.Holder = c.wires, c.clock
	in := raftlease.Founders(slices.Collect(maps.Values(c.Peers))...)
	if c.DSN != "" {
		db, err := sql.Open("pgx", c.DSN)
		if err != nil {
			return err
		}
		defer db.Close()
		in = sqlstore.Cluster(db, sqlstore.Postgres, clusterName)
	}
	n, err := raftlease.OpenOn(raftlease.Config{ID: c.ID, Dir: c.Dir, Listen: c.Listen, Cluster: in}, on)
	if err != nil {
		return err
	}
	if err := n.Ready(ctx); err == nil {
		c.tell("ready", 0, time.Now())
	} else if ctx.Err() == nil {
		return errors.Join(err, n.Close())
	}
	<-ctx.Done()
	return n.Close()
}
