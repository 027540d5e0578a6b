package lease_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// The calls identify a lease by its name and owner, and report a refusal as false. They have no fencing token.
func ExampleNewSingleton() {
	store := memstore.New() // or a node, a client or the SQL store
	defer store.Close()
	ctx, leases := context.Background(), lease.NewSingleton(store)

	fmt.Println(leases.TryAcquire(ctx, "orders/report", "web-1", time.Minute))
	fmt.Println(leases.TryAcquire(ctx, "orders/report", "web-2", time.Minute))
	if err := leases.Release(ctx, "orders/report", "web-1"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(leases.Renew(ctx, "orders/report", "web-1", time.Minute))
	// Output:
	// true <nil>
	// false <nil>
	// false <nil>
}
