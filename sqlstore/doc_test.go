package sqlstore_test

// This file compiles the code of the package overview that no other test has.

import (
	"context"
	"database/sql"
	"os"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

func _(ctx context.Context, sendReport func(context.Context, *jobs.Run) error) error {
	store, err := sqlstore.Connect(ctx, "pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer store.Close() // releases no lease, so let the locks and jobs end first

	r := jobs.New(store, jobs.Config{})
	r.Cron("billing/report", "30 2 * * *", sendReport)
	return r.Run(ctx) // blocks until ctx ends
}

func _(ctx context.Context, store *sqlstore.Store, id string, pay func(context.Context, string, lease.Grant) error) error {
	job := lease.Job{Name: "orders/pay/" + id, MaxWait: 2 * time.Second}
	h, err := lease.Lock(ctx, store, job)
	if err != nil {
		return err // matches lease.ErrHeld if another caller has the lock
	}
	defer h.Unlock()
	return pay(h.Context(), id, h.Grant())
}

func _(ctx context.Context, store *sqlstore.Store, tx *sql.Tx, h *lease.Handle) error {
	if err := store.Check(ctx, tx, h.Grant()); err != nil {
		return err // matches lease.ErrLost if the grant has ended
	}
	return nil
}
