package clientgo_test

// This file compiles the code of the package overview that no other test has.

import (
	"context"
	"time"

	"k8s.io/client-go/tools/leaderelection"

	"github.com/raftlease/raftlease/integration/clientgo"
)

func _(ctx context.Context, node clientgo.Store, identity string, callbacks leaderelection.LeaderCallbacks) {
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock:          clientgo.New(node, "my-controller", identity),
		LeaseDuration: 15 * time.Second,
		RenewDeadline: 10 * time.Second,
		RetryPeriod:   2 * time.Second,
		Callbacks:     callbacks,
	})
}
