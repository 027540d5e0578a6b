package clientgo_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"k8s.io/client-go/tools/leaderelection"

	"github.com/raftlease/raftlease/integration/clientgo"
	"github.com/raftlease/raftlease/memstore"
)

// Elect a leader with client-go, and check the grant before acting as the leader.
func Example() {
	store := memstore.New() // in a service: a raftlease.Node or a client.Client
	defer store.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	identity := "replica-1/" + rand.Text() // differs after each restart
	lock := clientgo.New(store, "my-controller", identity)
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock:          lock,
		LeaseDuration: 15 * time.Second,
		RenewDeadline: 10 * time.Second,
		RetryPeriod:   2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) {
				defer stop()
				if g := lock.Grant(); g.Check() == nil {
					fmt.Println("leading with token", g.Token)
				}
			},
			OnStoppedLeading: func() { fmt.Println("stopped leading") },
		},
	})
	// Output:
	// leading with token 1
	// stopped leading
}
