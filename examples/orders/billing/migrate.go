package main

import (
	"context"
	"os"

	"github.com/pressly/goose/v3"

	"github.com/raftlease/raftlease/lease"
)

// migrate applies the pending migrations under a lease, or waits for the replica that does.
// Put every change into a new file, because goose ignores a change to one that it has applied.
func (s *service) migrate(ctx context.Context) error {
	files := os.DirFS("migrations")
	provider, err := goose.NewProvider(goose.DialectPostgres, s.db, files)
	if err != nil {
		return err
	}
	pending, err := provider.HasPending(ctx)
	if err != nil || !pending {
		return err
	}
	job := lease.Job{Name: "billing/migrate"}
	return lease.Run(ctx, s.store, job, func(ctx context.Context, _ lease.Grant) error {
		_, err := provider.Up(ctx) // ctx ends if the lease is lost
		return err
	})
}
