package guide

import (
	"context"
	"os"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

// The README's node is only compiled, because its addresses and directory are those of a production host.
var _ = func(ctx context.Context, pollOrders work) error {
	store, err := raftlease.Open(raftlease.Config{
		Dir: "/var/lib/orders", Listen: ":7400", Secret: os.Getenv("RAFTLEASE_SECRET"), // from "raftlease secret"
		Cluster: raftlease.Founders("10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"),
	})
	if err != nil {
		return err
	}
	defer store.Close() // only when the service exits, because the other replicas need a majority
	return lease.Run(ctx, store, lease.Job{Name: "poller"}, func(ctx context.Context, g lease.Grant) error {
		return pollOrders(ctx, g.Token) // on one replica, until ctx ends, as it does if the lease is lost
	})
}
