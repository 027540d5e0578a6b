package lease_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// A merge holds both records at once, with a grant for each.
func ExampleRunAll() {
	store := memstore.New() // or a node, a client or the SQL store
	defer store.Close()
	job, names := lease.Job{MaxWait: time.Minute}, []string{"customer/17", "customer/42"}
	err := lease.RunAll(context.Background(), store, job, names, func(_ context.Context, grants []lease.Grant) error {
		fmt.Println("merging", grants[0].Name, "into", grants[1].Name)
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: merging customer/17 into customer/42
}
