package lease_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// A transfer locks both accounts together. Its ID makes it safe to repeat.
func ExampleRunAll() {
	store := memstore.New() // or a node, a client or the SQL store
	defer store.Close()
	ctx := context.Background()

	recorded := map[string]bool{} // stands for your database
	move := func(_ context.Context, grants []lease.Grant) error {
		// In one transaction, check both tokens, record the ID and move the money.
		if recorded["transfer-1"] {
			fmt.Println("already done")
			return nil
		}
		recorded["transfer-1"] = true
		fmt.Println("moving from", grants[0].Name, "to", grants[1].Name)
		return nil
	}
	job := lease.Job{MaxWait: 2 * time.Second}
	keys := []string{"bank/account/42", "bank/account/17"}
	for range 2 { // the caller repeats its request
		if err := lease.RunAll(ctx, store, job, keys, move); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// moving from bank/account/42 to bank/account/17
	// already done
}
