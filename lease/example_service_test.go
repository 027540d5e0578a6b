package lease_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Periodic work that runs only on the replica that holds the lease. The ticker is created inside
// the function, so no tick is left over from an earlier grant.
func Example_ticker() {
	store := memstore.New()
	defer store.Close()

	replica := func(ctx context.Context, name string, work chan<- string) error {
		job := lease.Job{Name: "queue", Owner: name, TTL: 10 * time.Second}
		return lease.RunLoop(ctx, store, job, func(ctx context.Context, g lease.Grant) error {
			ticker := time.NewTicker(10 * time.Millisecond)
			defer ticker.Stop()
			for n := 1; ; n++ {
				select {
				case <-ticker.C:
				case <-ctx.Done():
					return nil
				}
				if err := g.Check(); err != nil {
					return err // the lease expired while the process was paused
				}
				select {
				case work <- fmt.Sprintf("%s, tick %d under token %d", name, n, g.Token):
				case <-ctx.Done():
					return nil
				}
			}
		})
	}
	for _, name := range []string{"replica 1", "replica 2"} {
		ctx, stop := context.WithCancel(context.Background())
		work, stopped := make(chan string), make(chan error)
		go func() { stopped <- replica(ctx, name, work) }()
		fmt.Println(<-work)
		fmt.Println(<-work)
		stop()
		fmt.Println("stopped:", <-stopped)
	}
	// Output:
	// replica 1, tick 1 under token 1
	// replica 1, tick 2 under token 1
	// stopped: <nil>
	// replica 2, tick 1 under token 2
	// replica 2, tick 2 under token 2
	// stopped: <nil>
}

// An HTTP server and a job that shut down together, on SIGTERM or when either fails. The server
// finishes its requests in flight, and the job returns before its lease is released.
func Example_errgroup() {
	store := memstore.New() // in a service: a raftlease.Node
	defer store.Close()     // runs after the group has stopped

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Handler: http.NotFoundHandler()}
	terminated, terminate := context.WithCancel(context.Background()) // in a service: signal.NotifyContext

	group, ctx := errgroup.WithContext(terminated)
	group.Go(func() error {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	group.Go(func() error {
		<-ctx.Done()
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		return server.Shutdown(drain)
	})
	group.Go(func() error {
		return lease.RunLoop(ctx, store, lease.Job{Name: "poller"}, func(ctx context.Context, g lease.Grant) error {
			fmt.Println("polling with token", g.Token)
			terminate() // as on SIGTERM
			<-ctx.Done()
			fmt.Println("finishing, lease still held:", g.Check() == nil)
			return nil
		})
	})
	fmt.Println("group stopped:", group.Wait())
	_, err = store.Get(context.Background(), "poller")
	fmt.Println("the lease is free:", errors.Is(err, lease.ErrNotFound))
	// Output:
	// polling with token 1
	// finishing, lease still held: true
	// group stopped: <nil>
	// the lease is free: true
}
