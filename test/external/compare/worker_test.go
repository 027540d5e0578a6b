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
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

const (
	jobName = "job" // the lease for which the workers compete

	writeInterval = 10 * time.Millisecond // the time between a check of the grant and the write
	retryInterval = 20 * time.Millisecond // the time between attempts to acquire the lease
	probeInterval = 25 * time.Millisecond
	probeTimeout  = 500 * time.Millisecond

	leaseTable, probeTable = "leases", "probes"
)

// runWorker is the main function of a worker process.
func (c *child) runWorker(ctx context.Context) error {
	leases, probes, done, err := c.openStores()
	if err != nil {
		return err
	}
	defer done()
	c.emit("ready", 0, time.Now())
	var all sync.WaitGroup
	defer all.Wait()
	if !c.NoProbes {
		all.Go(func() { c.probe(ctx, probes) })
	}
	select {
	case <-c.startContending:
	case <-ctx.Done():
	}
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for ctx.Err() == nil {
		// Try again after a refusal, an error or a lost lease.
		_ = lease.Run(ctx, leases, lease.Job{Name: jobName, Owner: c.ID, TTL: c.TTL, NoWait: true, Events: c.onHoldEvent}, c.runJob)
		select {
		case <-retry.C:
		case <-ctx.Done():
		}
	}
	return nil
}

// openStores returns the store of the job, and another one for the availability probes.
func (c *child) openStores() (leases, probes lease.Store, done func() error, err error) {
	if c.Addrs != nil {
		cl, err := client.Open(client.Config{Addrs: c.Addrs, AttemptTimeout: time.Second, Dial: c.network.Dial})
		if err != nil {
			return nil, nil, nil, err
		}
		return clockedStore{cl, c.clock}, cl, cl.Close, nil
	}
	db, dialect, err := c.openDatabase()
	if err != nil {
		return nil, nil, nil, err
	}
	l, err := sqlstore.Config{Table: leaseTable}.Open(db, dialect)
	if err != nil {
		return nil, nil, nil, err
	}
	p, err := sqlstore.Config{Table: probeTable}.Open(db, dialect)
	return clockedStore{l, c.clock}, p, db.Close, err
}

// openDatabase opens the SQLite file, or else the database DSN over the child's faulty network.
func (c *child) openDatabase() (*sql.DB, sqlstore.Dialect, error) {
	if c.SQLiteFile != "" {
		db, err := c.openSQLiteFile()
		return db, sqlstore.SQLite, err
	}
	cfg, err := pgx.ParseConfig(c.DSN)
	if err != nil {
		return nil, sqlstore.Dialect{}, err
	}
	cfg.DialFunc = c.network.dialAny
	db := stdlib.OpenDB(*cfg)
	db.SetMaxOpenConns(16)
	db.SetMaxIdleConns(16)
	return db, sqlstore.Postgres, nil
}

// runJob repeatedly checks the grant and writes to the resource. After the command "stall", it waits between the next
// check and its write for "resume" or the end of the job, so that a freeze is sure to fall between the two.
func (c *child) runJob(ctx context.Context, g lease.Grant) error {
	work := time.NewTicker(writeInterval)
	defer work.Stop()
	for ctx.Err() == nil && g.Check() == nil {
		checkedAt := time.Now()
		if c.stallNextWrite.Swap(false) {
			c.emit("stalled", g.Token, checkedAt)
			select {
			case <-c.resumeWrite:
			case <-ctx.Done():
			}
		}
		<-work.C
		c.emit("act", g.Token, checkedAt)
	}
	return nil
}

func (c *child) onHoldEvent(e lease.HoldEvent) { c.emit(string(e.Kind), e.Grant.Token, time.Now()) }

func probeName(worker string) string { return "probe of " + worker }

// probe repeatedly acquires an uncontended lease, and reports each success.
func (c *child) probe(ctx context.Context, s lease.Store) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		try, cancel := context.WithTimeout(ctx, probeTimeout)
		if g, err := s.Acquire(try, probeName(c.ID), c.ID, c.TTL); err == nil {
			c.emit("granted", g.Token, time.Now())
		}
		cancel()
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// runNode is the main function of a node process.
func (c *child) runNode(ctx context.Context) error {
	machine := host.Machine(c.Dir)
	machine.Network, machine.Holder = c.network, c.clock
	membership := raftlease.Founders(slices.Collect(maps.Values(c.Peers))...)
	if c.DSN != "" {
		db, err := sql.Open("pgx", c.DSN)
		if err != nil {
			return err
		}
		defer db.Close()
		membership = sqlstore.Cluster(db, sqlstore.Postgres, clusterName)
	}
	cfg := raftlease.Config{ID: c.ID, Dir: c.Dir, Listen: c.Listen, Cluster: membership}
	if c.Exposed {
		machine.Network, cfg.Advertise, cfg.Insecure = exposedNetwork{c.network}, c.Listen, true
	}
	n, err := hosted.Open(cfg, machine)
	if err != nil {
		return err
	}
	if err := n.Ready(ctx); err == nil {
		c.emit("ready", 0, time.Now())
	} else if ctx.Err() == nil {
		return errors.Join(err, n.Close())
	}
	<-ctx.Done()
	return n.Close()
}
