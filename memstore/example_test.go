package memstore_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Two workers in one process compete for a lease.
func ExampleNew() {
	store := memstore.New()
	defer store.Close()
	ctx := context.Background()

	first, err := store.Acquire(ctx, "nightly report", "worker 1", time.Minute)
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = store.Acquire(ctx, "nightly report", "worker 2", time.Minute)
	if held, ok := errors.AsType[*lease.HeldError](err); ok {
		fmt.Printf("%s holds the lease with token %d\n", held.Owner, held.Token)
	}

	if err := store.Release(ctx, first); err != nil {
		fmt.Println(err)
		return
	}
	second, err := store.Acquire(ctx, "nightly report", "worker 2", time.Minute)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%s holds the lease with token %d\n", second.Owner, second.Token)
	// Output:
	// worker 1 holds the lease with token 1
	// worker 2 holds the lease with token 2
}

// Tests can lower the minimum TTL to run faster.
func ExampleOpen() {
	store, err := memstore.Open(memstore.Config{Limits: lease.Limits{MinTTL: 10 * time.Millisecond}})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer store.Close()

	g, err := store.Acquire(context.Background(), "job", "me", 20*time.Millisecond)
	fmt.Println(g.Name, g.TTL, err)

	_, err = memstore.Open(memstore.Config{Limits: lease.Limits{MinTTL: time.Minute, MaxTTL: time.Second}})
	fmt.Println(err)
	// Output:
	// job 20ms <nil>
	// invalid argument: Limits is "1m0s to 1s", want a range within 1ms to 8760h0m0s, with MinTTL at most MaxTTL
}

// The next holder resumes from the previous holder's checkpoint, and the previous holder can no
// longer write.
func ExampleStore_Put() {
	store := memstore.New()
	defer store.Close()
	ctx := context.Background()

	old, _ := store.Acquire(ctx, "import", "worker 1", time.Minute)
	fmt.Println(store.Put(ctx, old, []byte("row 4711")))
	store.Break(ctx, "import") // an operator ends the grant

	next, _ := store.Acquire(ctx, "import", "worker 2", time.Minute)
	r, err := store.Get(ctx, "import")
	fmt.Printf("%s, written with token %d, %v\n", r.Data, r.DataToken, err)
	fmt.Println(store.Put(ctx, next, []byte("row 4712")))
	fmt.Println(store.Put(ctx, old, []byte("row 4711 again")))
	// Output:
	// <nil>
	// row 4711, written with token 1, <nil>
	// <nil>
	// lease "import" of owner "worker 1" with token 1 is lost: taken, now held by "worker 2" with token 2
}

// A watch reports a snapshot of the current state, and then each change.
func ExampleStore_Watch() {
	store := memstore.New()
	defer store.Close()
	ctx := context.Background()

	g, _ := store.Acquire(ctx, "jobs/report", "worker 1", time.Minute)
	done := errors.New("seen enough")
	err := store.Watch(ctx, "jobs/", 0, func(e lease.Event) error {
		fmt.Printf("%d %s %q\n", e.Index, e.Kind, e.Record.Name)
		switch e.Kind {
		case lease.EventSynced:
			return store.Release(ctx, g)
		case lease.EventReleased:
			return done
		}
		return nil
	})
	fmt.Println(err)
	// Output:
	// 1 state "jobs/report"
	// 1 synced ""
	// 2 released "jobs/report"
	// seen enough
}

// The second worker blocks until the first releases the lease.
func ExampleStore_AcquireWait() {
	store := memstore.New()
	defer store.Close()
	ctx := context.Background()

	first, _ := store.Acquire(ctx, "job", "worker 1", time.Minute)
	next := make(chan lease.Grant)
	go func() {
		g, err := store.AcquireWait(ctx, "job", "worker 2", time.Minute)
		if err != nil {
			fmt.Println(err)
		}
		next <- g
	}()
	renewCtx, stop := context.WithTimeout(ctx, first.Remaining()) // a renewal must not outlast the grant
	renewed, err := store.Renew(renewCtx, first, time.Minute)
	stop()
	if err != nil { // a failed call returns no grant
		fmt.Println(err)
		return
	}
	first = renewed
	fmt.Println(first.Owner, "renews:", err)
	fmt.Println("released:", store.Release(ctx, first))
	g := <-next
	fmt.Println(g.Owner, "holds the lease with token", g.Token)
	// Output:
	// worker 1 renews: <nil>
	// released: <nil>
	// worker 2 holds the lease with token 2
}
