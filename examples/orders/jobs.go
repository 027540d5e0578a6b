package main

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftlease/raftlease/lease"
)

// jobs is the background work of the service. Every replica starts all of it, and the leases decide
// which replica runs each job.
type jobs struct {
	store         lease.Store
	log           *slog.Logger
	ttl, interval time.Duration

	batches atomic.Int64 // number of batches that this replica has processed
}

// run blocks until ctx ends or a job fails, and returns when all leases are released.
func (j *jobs) run(ctx context.Context) error {
	job := func(name string) lease.Job { return lease.Job{Name: name, TTL: j.ttl, Require: lease.Exclusive} }
	group, ctx := errgroup.WithContext(ctx)

	// One replica polls for new orders. The others wait to take over.
	group.Go(func() error { return lease.RunLoop(ctx, j.store, job("poller"), j.poll) })

	// The four partitions of the shipping queue are spread evenly over the replicas.
	group.Go(func() error {
		return lease.Spread(ctx, j.store, job("shipping"), lease.Shards{Names: lease.Numbered(4)},
			func(ctx context.Context, _ string, g lease.Grant) error { return j.poll(ctx, g) })
	})

	// One replica writes the invoices at 03:00 UTC, or as soon as possible if the service was down then.
	group.Go(func() error {
		return lease.RunSchedule(ctx, j.store, job("invoices"), lease.Daily(3, 0, time.UTC),
			func(_ context.Context, night time.Time, g lease.Grant) error {
				j.log.Info("writing invoices", "night", night, "lease", g.Name, "token", g.Token)
				return nil
			})
	})
	return group.Wait()
}

// poll processes one batch per interval until ctx ends, which happens at shutdown and when the
// lease is lost or handed over.
func (j *jobs) poll(ctx context.Context, g lease.Grant) error {
	log := j.log.With("lease", g.Name, "token", g.Token)
	defer log.Info("stopped")
	ticker := time.NewTicker(j.interval)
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
		j.batches.Add(1)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
}
