// Billing is a service with HTTP and a PostgreSQL database. It migrates its database, locks an order
// while a customer pays it, and writes invoices every night. README.md shows how to run it, and
// docs/guides/service.md explains it.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"

	_ "github.com/jackc/pgx/v5/stdlib"
	"golang.org/x/sync/errgroup"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

type service struct {
	db    *sql.DB
	store lease.CommonStore
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if len(os.Args) > 1 {
		err = runCommand(ctx, os.Args[1:])
	} else {
		err = run(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// run runs one replica until ctx ends, or until its HTTP server, migration or runner fails.
func run(ctx context.Context) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(10) // blocked requests must leave connections for the store
	store, probes, err := openStore(ctx)
	if err != nil {
		return err
	}
	s := &service{db: db, store: store}
	r := jobs.New(store, jobs.Config{})
	s.addJobs(r)

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return serve(ctx, s.routes(probes, r.Ready())) })
	group.Go(func() error {
		err := s.migrate(ctx)
		switch {
		case ctx.Err() != nil:
			return nil // stopped while migrating; another replica continues
		case err != nil:
			return err
		}
		return r.Run(ctx) // closes r.Ready(), and returns when its runs have ended
	})
	err = group.Wait()
	return errors.Join(err, store.Close()) // last, because requests and runs need it
}
