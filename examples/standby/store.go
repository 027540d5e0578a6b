package main

import (
	"context"
	"errors"
	"os"

	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/envconfig"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// openStore connects to the PostgreSQL database in RAFTLEASE_STORE, or opens a Raft node of the
// cluster in RAFTLEASE_CLUSTER.
func openStore(ctx context.Context) (lease.CommonStore, error) {
	dsn, cluster := os.Getenv("RAFTLEASE_STORE"), os.Getenv("RAFTLEASE_CLUSTER")
	if (dsn == "") == (cluster == "") {
		return nil, errors.New(`set either RAFTLEASE_CLUSTER, such as "alone", ` +
			`or RAFTLEASE_STORE, such as "postgres://localhost/tickets"`)
	}
	if dsn != "" {
		// CreateTable would also replace a lost table with an empty one. If the database has an
		// administrator, create the table beforehand, as docs/operations/sql.md shows.
		config := sqlstore.Config{CreateTable: true, Listen: listenForReleases(dsn)}
		return config.Connect(ctx, "pgx", dsn)
	}
	config, err := envconfig.Load(raftlease.Config{Dir: "data"})
	if err != nil {
		return nil, err
	}
	return raftlease.Open(config)
}

// listenForReleases lets a standby take over as soon as the lease is released, instead of at its
// next poll.
func listenForReleases(dsn string) sqlstore.Listener {
	return func(ctx context.Context, channel string, notify func(payload string)) error {
		conn, err := pgx.Connect(ctx, dsn)
		if err != nil {
			return err
		}
		defer conn.Close(context.Background())
		if _, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{channel}.Sanitize()); err != nil {
			return err
		}
		notify("") // from now on nothing is missed
		for {
			n, err := conn.WaitForNotification(ctx)
			if err != nil {
				return err
			}
			notify(n.Payload)
		}
	}
}
