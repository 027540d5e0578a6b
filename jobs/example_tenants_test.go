package jobs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"log"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Each tenant has a worker on one replica, and the workers are spread over the replicas. A worker that fails or panics starts
// again without disturbing the others, and the job "sync/check" fails for as long as that goes on.
func ExampleRunner_Shards_tenants() {
	store := memstore.New() // stands for the store that the replicas share
	r := jobs.New(store, jobs.Config{})
	tenantWorkers{
		list: func(context.Context) ([]string, error) { return []string{"acme", "globex"}, nil },
		work: func(ctx context.Context, tenant string, g lease.Grant) error {
			fmt.Println("synchronizing", tenant, "with the token", g.Token)
			<-ctx.Done()
			return nil
		},
	}.register(r, store)
	if err := r.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// tenantShards must be the same on all replicas. To change it, pause the job during the deployment.
const tenantShards = 16

type tenantWorkers struct {
	// list must read a source that all replicas share, such as a table. A tenant has no worker unless the holder of its
	// shard lists it.
	list func(context.Context) ([]string, error)

	// work must return when its context ends. It keeps its progress in your database, and fences its writes with g.
	work func(ctx context.Context, tenant string, g lease.Grant) error
}

func (w tenantWorkers) register(r *jobs.Runner, store jobs.Store) {
	r.Shards("sync/tenants", tenantShards, w.runShard)
	r.Loop("sync/check", func(ctx context.Context, _ *jobs.Run) error {
		for sleep(ctx, 10*time.Second) {
			if err := checkShards(ctx, store); err != nil {
				return err
			}
		}
		return nil
	})
}

// runShard keeps a worker running for each listed tenant whose name hashes to the shard.
func (w tenantWorkers) runShard(ctx context.Context, run *jobs.Run) error {
	stops := map[string]func(){} // by tenant
	defer func() {
		for _, stop := range stops {
			stop() // no worker may outlast the shard's lease
		}
	}()
	// If the list cannot be read, the workers go on as they are.
	update := func(ctx context.Context) error {
		listing, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		tenants, err := w.list(listing)
		if err != nil {
			return err
		}
		for _, tenant := range tenants {
			if stops[tenant] == nil && int(crc32.ChecksumIEEE([]byte(tenant))%tenantShards) == run.Shard {
				stops[tenant] = w.start(ctx, run, tenant)
			}
		}
		for tenant, stop := range stops {
			if !slices.Contains(tenants, tenant) {
				stop()
				delete(stops, tenant)
			}
		}
		return nil
	}
	repeat(ctx, run, "the list of tenants", update)
	return nil
}

// start starts the worker of a tenant. stop ends it, and waits for it.
func (w tenantWorkers) start(ctx context.Context, run *jobs.Run, tenant string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var worker sync.WaitGroup
	worker.Go(func() {
		repeat(ctx, run, "the worker of "+tenant, func(ctx context.Context) error { return w.work(ctx, tenant, run.Grant) })
	})
	return func() {
		cancel()
		worker.Wait()
	}
}

// shardFailure is the latest failure in a shard, which the shard keeps as its checkpoint. To return the error instead would stop
// its other workers. The error's text stays in the log, because it may contain a secret.
type shardFailure struct {
	What, Owner string
	At          time.Time
}

// repeat calls f until ctx ends, with a pause of 10 s after each call, and reports its errors and panics.
func repeat(ctx context.Context, run *jobs.Run, what string, f func(context.Context) error) {
	call := func() (err error) {
		defer func() { // the runner recovers only on the goroutine that it has started
			if value := recover(); value != nil {
				err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
			}
		}()
		return f(ctx)
	}
	for again := true; again; again = sleep(ctx, 10*time.Second) {
		if err := call(); err != nil && ctx.Err() == nil {
			failure, _ := json.Marshal(shardFailure{what, run.Grant.Owner, time.Now()}) // cannot fail
			slog.Error(what+" has failed", "error", errors.Join(err, run.Checkpoint(ctx, failure)))
		}
	}
}

// checkShards returns the failures of the last minute.
func checkShards(ctx context.Context, store jobs.Store) (failures error) {
	for shard := range tenantShards {
		data, err := jobs.LastCheckpoint(ctx, store, "sync/tenants", shard)
		if err != nil {
			return err
		}
		var f shardFailure
		if json.Unmarshal(data, &f) == nil && time.Since(f.At) < time.Minute {
			failures = errors.Join(failures, fmt.Errorf("%s has failed; see the log of %s", f.What, f.Owner))
		}
	}
	return failures
}

// sleep waits for d, and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
