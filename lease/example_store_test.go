package lease_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Acquire, renew and release a lease directly. lease.Run performs these steps for a job.
func ExampleStore() {
	store := memstore.New()
	defer store.Close()
	ctx := context.Background()

	g, err := store.Acquire(ctx, "nightly report", "replica 1", 30*time.Second)
	if err != nil {
		fmt.Println("acquire:", err)
		return
	}
	fmt.Printf("%s holds %q with token %d\n", g.Owner, g.Name, g.Token)

	// Check immediately before each action that requires the lease.
	if err := g.Check(); err != nil {
		fmt.Println("check:", err)
		return
	}

	renewCtx, stop := context.WithTimeout(ctx, g.Remaining()) // a renewal must not outlast the grant
	renewed, err := store.Renew(renewCtx, g, 30*time.Second)
	stop()
	if err != nil { // a failed call returns no grant
		fmt.Println("renew:", err)
		return
	}
	g = renewed
	fmt.Println("renewed:", g.Token, err)

	fmt.Println("released:", store.Release(ctx, g))

	renewCtx, stop = context.WithTimeout(ctx, g.Remaining())
	defer stop()
	_, err = store.Renew(renewCtx, g, 30*time.Second)
	fmt.Println(errors.Is(err, lease.ErrLost), err)
	// Output:
	// replica 1 holds "nightly report" with token 1
	// renewed: 1 <nil>
	// released: <nil>
	// true lease "nightly report" of owner "replica 1" with token 1 is lost: released
}

// Distinguish a lease that is held from a store that is unavailable.
func ExampleHeldError() {
	store := memstore.New()
	defer store.Close()
	ctx := context.Background()
	if _, err := store.Acquire(ctx, "migration", "replica 1", time.Minute); err != nil {
		fmt.Println(err)
		return
	}

	_, err := store.Acquire(ctx, "migration", "replica 2", time.Minute)
	var held *lease.HeldError
	switch {
	case errors.As(err, &held):
		fmt.Printf("%s holds the lease for another %v\n", held.Owner, held.Remaining.Round(time.Minute))
	case errors.Is(err, lease.ErrUnavailable), errors.Is(err, lease.ErrUnknownOutcome):
		fmt.Println("the call is safe to retry")
	}
	// Output:
	// replica 1 holds the lease for another 1m0s
}

// runOnce works with any store, but rejects one that is not strictly exclusive.
func runOnce(ctx context.Context, store lease.Store, owner string, job func()) error {
	if store.Guarantee() != lease.Exclusive {
		return fmt.Errorf("run once: the store is %v, want %v", store.Guarantee(), lease.Exclusive)
	}
	g, err := store.Acquire(ctx, "warm the cache", owner, time.Minute)
	if errors.Is(err, lease.ErrHeld) {
		return nil // another replica is running the job
	}
	if err != nil {
		return fmt.Errorf("run once: %w", err)
	}
	job()
	return store.Release(ctx, g)
}

// eventual simulates a store with a weaker guarantee, such as a SQL table.
type eventual struct{ lease.Store }

func (eventual) Guarantee() lease.Guarantee { return lease.Eventual }

// Code that calls a store directly can check its guarantee. Jobs set Job.Require instead.
func ExampleGuarantee() {
	memory := memstore.New()
	defer memory.Close()
	for _, store := range []lease.Store{memory, eventual{memory}} {
		err := runOnce(context.Background(), store, "replica 1", func() { fmt.Println("warming") })
		fmt.Println(store.Guarantee(), err)
	}
	// Output:
	// warming
	// exclusive <nil>
	// eventual run once: the store is eventual, want exclusive
}

// A holder that needs time to stop moves its deadline earlier.
func ExampleGrant_WithMargin() {
	store := memstore.New()
	defer store.Close()
	g, err := store.Acquire(context.Background(), "queue", "replica 1", time.Minute)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(g.Remaining().Round(10*time.Second), g.WithMargin(20*time.Second).Remaining().Round(10*time.Second))
	fmt.Println(g.WithMargin(time.Hour).Check())
	// Output:
	// 1m0s 40s
	// lease "queue" of owner "replica 1" with token 1 is lost: expired
}

// A store implementation validates the arguments, creates an Anchor before it sends each request,
// and builds the Grant from the response.
func ExampleAnchor_Grant() {
	acquire := func(name, owner string, ttl time.Duration) (lease.Grant, error) {
		limits := lease.Limits{MaxTTL: time.Hour}.WithDefaults()
		if err := lease.CheckAcquire(name, owner, ttl, limits); err != nil {
			return lease.Grant{}, err
		}
		anchor := lease.NewAnchor() // before the request is sent
		token := uint64(7)          // from the response
		fmt.Println("response within a minute:", anchor.Elapsed() < time.Minute)
		return anchor.Grant(name, owner, token, ttl, 0), nil
	}
	_, err := acquire("", "me", 2*time.Hour)
	fmt.Println(err)
	g, err := acquire("job", "me", time.Minute)
	fmt.Println(g.Token, err)
	fmt.Println("the holder's deadline is less than a minute away:", time.Until(g.Deadline()) < lease.Shorter(time.Minute))
	fmt.Println("the store keeps the lease for:", lease.Longer(time.Minute))

	g = g.WithWanted("another") // Renew requests a handover this way
	fmt.Println("wanted by", g.Wanted())
	for _, err := range []error{
		lease.CheckRenew(g, time.Minute, lease.Limits{}.WithDefaults()), lease.CheckGrant(g), lease.CheckPut(g, nil),
		lease.CheckName(g.Name), lease.CheckPrefix("jo"), lease.CheckHandover(g.Name, "another"),
	} {
		fmt.Print(err, " ")
	}
	// Output:
	// invalid argument: name is "", want 1 to 255 bytes; ttl is 2h0m0s, want 1s to 1h0m0s
	// response within a minute: true
	// 7 <nil>
	// the holder's deadline is less than a minute away: true
	// the store keeps the lease for: 1m0.06s
	// wanted by another
	// <nil> <nil> <nil> <nil> <nil> <nil>
}

// One error reports all invalid fields.
func ExampleFaults() {
	var f lease.Faults
	f.TTL(time.Nanosecond, lease.Limits{}.WithDefaults())
	f.Prefix("\xff")
	f.Data(make([]byte, lease.MaxDataLen+1))
	f.Add("Retries", -1, "0 or more")
	var invalid *lease.InvalidError
	if errors.As(f.Err(), &invalid) { // the error also matches lease.ErrInvalid
		for _, fault := range invalid.Faults {
			fmt.Println(fault.Field)
		}
	}
	// Output:
	// ttl
	// prefix
	// data
	// Retries
}
