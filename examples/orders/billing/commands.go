package main

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"strconv"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// runCommand runs a one-off command, with the same environment as a replica.
func runCommand(ctx context.Context, args []string) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	s := &service{db: db}

	var command func(context.Context) error
	switch {
	case len(args) == 1 && args[0] == "migrate":
		return s.migrateCommand(ctx)
	case len(args) == 1 && args[0] == "cleanup":
		command = s.cleanupCommand
	case len(args) == 2 && args[0] == "pay":
		command = func(ctx context.Context) error { return s.payCommand(ctx, args[1]) }
	default:
		return errors.New("usage: billing [migrate | cleanup | pay ORDER]")
	}
	if s.store, err = connectStore(ctx); err != nil {
		return err
	}
	defer s.store.Close()
	return command(ctx)
}

// cleanupCommand lets a replica run the job, and returns nil only if that run has succeeded.
func (s *service) cleanupCommand(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	_, err := jobs.RunAndWait(ctx, s.store, "billing/cleanup")
	return err
}

// payCommand pays an order under the same lock as handlePay.
func (s *service) payCommand(ctx context.Context, order string) error {
	number, err := strconv.ParseUint(order, 10, 63)
	if err != nil {
		return err
	}
	id := strconv.FormatUint(number, 10) // 7 and 007 must take the same lock
	job := lease.Job{Name: "billing/pay/" + id, MaxWait: time.Minute}
	return lease.Run(ctx, s.store, job, func(ctx context.Context, _ lease.Grant) error {
		return s.pay(ctx, id)
	})
}

// migrateCommand takes the database's own lock instead of a lease, because there is no Raft
// cluster before the first replica starts.
func (s *service) migrateCommand(ctx context.Context) error {
	// Try to get the lock every second, for an hour.
	locker, err := lock.NewPostgresSessionLocker(lock.WithLockTimeout(1, 3600))
	if err != nil {
		return err
	}
	files := os.DirFS("migrations")
	provider, err := goose.NewProvider(goose.DialectPostgres, s.db, files,
		goose.WithSessionLocker(locker))
	if err != nil {
		return err
	}
	_, err = provider.Up(ctx)
	return err
}
