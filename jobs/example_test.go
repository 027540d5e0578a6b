package jobs_test

import (
	"context"
	"fmt"
	"log"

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
