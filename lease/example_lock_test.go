package lease_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Lock one order, as a request handler would. The same code works with a raftlease.Node, a client or a SQL store.
func ExampleLock() {
	store := memstore.New()
	defer store.Close()
	ctx := context.Background()

	h, err := lease.Lock(ctx, store, lease.Job{Name: "orders/pay/42", MaxWait: 2 * time.Second})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer h.Unlock() // covers early returns and panics; a second call is harmless

	// Work under h.Context(), which ends if the lease is lost, and send the token with each write.
	if h.Context().Err() == nil {
		fmt.Println("charging the order with token", h.Grant().Token)
	}

	_, err = lease.Lock(ctx, store, lease.Job{Name: "orders/pay/42", NoWait: true})
	fmt.Println("a second request is refused:", errors.Is(err, lease.ErrHeld))

	err = h.Unlock()
	fmt.Println("lost during the work:", errors.Is(err, lease.ErrLost))
	// Output:
	// charging the order with token 1
	// a second request is refused: true
	// lost during the work: false
}
