package lease_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Acquire, renew and release a lease yourself, which Lock and Run otherwise do for you. Every call has a deadline,
// because a store that is unavailable can block until its context ends.
//
// Nothing renews the lease during a batch, so each batch must take much less than the TTL. After a crash, the next
// holder starts again at the first batch. It must therefore skip a batch that is already imported, and check the
// token when it writes.
func ExampleStore() {
	store := memstore.New() // or a node, a client or the SQL store
	defer store.Close()
	ctx := context.Background()

	const ttl = 30 * time.Second
	owner := rand.Text() // each caller needs its own
	call, cancel := context.WithTimeout(ctx, 5*time.Second)
	g, err := store.Acquire(call, "orders/import", owner, ttl)
	cancel()
	if err != nil {
		fmt.Println(err) // lease.ErrHeld while another owner holds the lease
		return
	}
	defer func() {
		call, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		fmt.Println("released:", store.Release(call, g)) // or else the lease expires
	}()
	for batch := range 2 {
		held, cancel := context.WithTimeout(ctx, g.Remaining()) // for work and renewal
		fmt.Println("importing batch", batch, "with token", g.Token)
		renewed, err := store.Renew(held, g, ttl)
		cancel()
		if err != nil {
			fmt.Println(err) // a failed call returns no grant, so keep g for the release
			return
		}
		g = renewed
	}
	// Output:
	// importing batch 0 with token 1
	// importing batch 1 with token 1
	// released: <nil>
}

// Distinguish a lease that is held from a store that is unavailable.
func ExampleHeldError() {
	store := memstore.New()
	defer store.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if _, err := store.Acquire(ctx, "orders/import", "web-1", time.Minute); err != nil {
		fmt.Println(err)
		return
	}

	_, err := store.Acquire(ctx, "orders/import", "web-2", time.Minute)
	var held *lease.HeldError
	switch {
	case errors.As(err, &held):
		left := held.Remaining.Round(time.Minute)
		fmt.Println(held.Owner, "holds the lease for another", left)
	case errors.Is(err, lease.ErrUnavailable), errors.Is(err, lease.ErrUnknownOutcome):
		fmt.Println("the call is safe to retry")
	}
	// Output:
	// web-1 holds the lease for another 1m0s
}

// eventual simulates a store with a weaker guarantee, such as a SQL table.
type eventual struct{ lease.Store }

func (eventual) Guarantee() lease.Guarantee { return lease.Eventual }

// Work that requires the Exclusive guarantee is refused on a weaker store.
func ExampleGuarantee() {
	memory := memstore.New()
	defer memory.Close()

	job := lease.Job{Name: "orders/import", Require: lease.Exclusive}
	work := func(context.Context, lease.Grant) error { return nil }
	for _, store := range []lease.Store{memory, eventual{memory}} {
		err := lease.Run(context.Background(), store, job, work)
		fmt.Println(store.Guarantee(), "is refused:", errors.Is(err, lease.ErrInvalid))
	}
	// Output:
	// exclusive is refused: false
	// eventual is refused: true
}

// A holder that needs time to stop moves its deadline earlier.
func ExampleGrant_WithMargin() {
	store := memstore.New()
	defer store.Close()
	g, err := store.Acquire(context.Background(), "orders/import", "web-1", time.Minute)
	if err != nil {
		fmt.Println(err)
		return
	}
	early := g.WithMargin(20 * time.Second)
	gap := g.Deadline().Sub(early.Deadline()).Round(10 * time.Second)
	fmt.Println("stop working", gap, "before the grant ends")
	// Output: stop working 20s before the grant ends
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
		return anchor.Grant(name, owner, token, ttl, 0), nil
	}
	g, err := acquire("orders/import", "web-1", time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	early := g.Remaining() <= lease.Shorter(time.Minute)
	fmt.Println("the holder stops before the TTL has passed:", early)
	fmt.Println("the store keeps the lease for:", lease.Longer(time.Minute))
	// Output:
	// the holder stops before the TTL has passed: true
	// the store keeps the lease for: 1m0.06s
}

// One error reports all invalid fields.
func ExampleFaults() {
	var f lease.Faults
	f.TTL(time.Nanosecond, lease.Limits{}.WithDefaults())
	f.Prefix("\xff")
	f.Data(make([]byte, lease.MaxDataLen+1))
	f.Add("Retries", -1, "0 or more")
	if invalid, ok := errors.AsType[*lease.InvalidError](f.Err()); ok { // the error also matches lease.ErrInvalid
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
