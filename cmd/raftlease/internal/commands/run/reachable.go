package run

import (
	"context"
	"errors"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/database"
	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/lease"
)

// checkReachable returns an error unless the store responds within o.responseTimeout.
func checkReachable(ctx context.Context, c *cli.Invocation, backend cli.Store, o options) error {
	if o.responseTimeout == 0 {
		return nil
	}
	ctx, cancel := cli.WithTimeout(ctx, o.responseTimeout)
	defer cancel()
	for {
		_, err := backend.Get(ctx, o.job.Name)
		if err == nil || errors.Is(err, lease.ErrNotFound) {
			return nil
		}
		if c.StoreURL == "" || !database.MayBeOutage(err) || !wait.Sleep(ctx, time.Second) { // a cluster's client retries by itself
			return err
		}
	}
}
