package standby_test

// This file compiles the code of the package overview.

import (
	"context"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/jobs/standby"
)

func _(ctx context.Context, store jobs.Store, start standby.StartFunc) error {
	replica := standby.New(store, start, standby.Config{
		Name:   "chat/server",
		Runner: jobs.Config{URL: "http://10.0.0.7:8080"}, // this replica's address
	})
	return replica.Run(ctx)
}
