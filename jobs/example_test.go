package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

// The migration succeeds before the poller starts.
func Example() {
	store := memstore.New() // or a node, a client or the SQL store
	defer store.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	r := jobs.New(store, jobs.Config{})
	r.Startup("migrate", "v7", func(context.Context, *jobs.Run) error {
		fmt.Println("migrating")
		return nil
	})
	r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
		fmt.Println("polling as", run.Grant.Name)
		stop() // a service stops on SIGTERM instead
		<-ctx.Done()
		return nil
	})
	if err := r.Run(ctx); err != nil {
		log.Print(err)
	}
	// Output:
	// migrating
	// polling as poller
}

// One replica runs each scheduled time.
func ExampleRunner_Cron() {
	store := memstore.New()
	defer store.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	r := jobs.New(store, jobs.Config{ShutdownTimeout: 20 * time.Second})
	r.Cron("report", "@every 1s", func(_ context.Context, run *jobs.Run) error {
		fmt.Println(run.Name, "is due on a full second:", run.ScheduledAt.Nanosecond() == 0)
		stop() // ShutdownTimeout lets this run finish
		return nil
	}, jobs.Options{Attempts: 3, Timeout: time.Minute, Restartable: true})
	if err := r.Run(ctx); err != nil {
		log.Print(err)
	}
	// Output: report is due on a full second: true
}

// A loop that fails is called again, and continues from its checkpoint.
func ExampleRunner_Loop() {
	store := memstore.New()
	defer store.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	r := jobs.New(store, jobs.Config{})
	r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
		fmt.Printf("polling after %q\n", run.LastCheckpoint())
		if run.Attempt == 1 {
			return errors.Join(run.Checkpoint(ctx, []byte("order 17")), errors.New("connection reset"))
		}
		stop()
		<-ctx.Done()
		return nil
	}, jobs.Options{Backoff: 10 * time.Millisecond})
	if err := r.Run(ctx); err != nil {
		log.Print(err)
	}
	// Output:
	// polling after ""
	// polling after "order 17"
}

// A single replica runs all shards. Further replicas would take their share.
func ExampleRunner_Shards() {
	store := memstore.New()
	defer store.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	var consuming atomic.Int32
	r := jobs.New(store, jobs.Config{TTL: 5 * time.Second})
	r.Shards("mail", 3, func(ctx context.Context, run *jobs.Run) error {
		fmt.Println("consuming partition", run.Shard)
		if consuming.Add(1) == 3 {
			stop()
		}
		<-ctx.Done()
		return nil
	})
	if err := r.Run(ctx); err != nil {
		log.Print(err)
	}
	// Unordered output:
	// consuming partition 0
	// consuming partition 1
	// consuming partition 2
}

// Three replicas start one after another, and each version of the migration runs once.
func ExampleRunner_Startup() {
	store := memstore.New()
	defer store.Close()

	for _, version := range []string{"v7", "v7", "v8"} {
		ctx, stop := context.WithCancel(context.Background())
		r := jobs.New(store, jobs.Config{})
		r.Startup("migrate", version, func(context.Context, *jobs.Run) error {
			fmt.Println("migrating to", version)
			return nil
		})
		go func() {
			<-r.Ready()
			fmt.Println("serving", version)
			stop()
		}()
		if err := r.Run(ctx); err != nil {
			log.Print(err)
		}
	}
	// Output:
	// migrating to v7
	// serving v7
	// serving v7
	// migrating to v8
	// serving v8
}
