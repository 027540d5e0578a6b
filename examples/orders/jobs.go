package main

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// worker is the background work of the service. Every replica registers all of it, and the leases
// decide which replica runs each job.
type worker struct {
	store         jobs.Store
	log           *slog.Logger
	ttl, interval time.Duration

	batches atomic.Int64 // number of batches that this replica has processed
}

// run blocks until ctx ends or the node stops, and returns when all leases are released.
func (w *worker) run(ctx context.Context) error {
	r := jobs.New(w.store, jobs.Config{TTL: w.ttl, Require: lease.Exclusive})

	// One replica migrates the database. No other job starts before that has succeeded.
	r.Startup("migrate", "v1", func(_ context.Context, run *jobs.Run) error {
		w.log.Info("migrating", "lease", run.Grant.Name, "token", run.Grant.Token)
		return nil
	})

	// One replica polls for new orders. The others wait to take over.
	r.Loop("poller", w.poll)

	// The four partitions of the shipping queue are spread evenly over the replicas.
	r.Shards("shipping", 4, w.poll)

	// One replica writes the invoices at 03:00 UTC, or as soon as possible if the service was down then.
	r.Cron("invoices", "0 3 * * *", func(_ context.Context, run *jobs.Run) error {
		w.log.Info("writing invoices", "night", run.ScheduledAt, "lease", run.Grant.Name, "token", run.Grant.Token)
		return nil
	}, jobs.Options{Attempts: 3, Backoff: time.Minute, Timeout: time.Hour})

	return r.Run(ctx)
}

// poll processes one batch per interval until ctx ends, which happens at shutdown, on a pause,
// and when the lease is lost or handed over.
func (w *worker) poll(ctx context.Context, run *jobs.Run) error {
	g := run.Grant
	log := w.log.With("lease", g.Name, "token", g.Token)
	defer log.Info("stopped")
	ticker := time.NewTicker(w.interval)
	defer ticker.Stop()
	for {
		// After the process has been paused, ctx may be cancelled late. Remaining reads the clock, so check it first.
		now := time.Now()
		left := g.Remaining()
		if left == 0 {
			return g.Check()
		}
		// A real service reads and writes its database here. It sends g.Token with every write, so that
		// the database can reject a former holder; see package fence.
		log.Info("working", "from", now, "until", now.Add(left))
		w.batches.Add(1)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
}
