package main

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// contendOnAdvisoryLock measures a lock that PostgreSQL keeps only in memory. Each caller needs its own connection.
// The driver closes a connection whose wait is canceled, so this contender takes no part in a spike and ignores maxWait.
func contendOnAdvisoryLock(_ context.Context, _ string, measure func(connectors) error) (err error) {
	server, err := servers.Postgres("max_connections=400")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	db, err := sql.Open(server.Driver, server.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	return measure(connectors{contended: func(ctx context.Context, _, _ int) (withLock, error) {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		return func(ctx context.Context, _ time.Duration, work func()) error {
			if _, err := conn.ExecContext(ctx, "SELECT pg_advisory_lock($1)", 1); err != nil {
				return err
			}
			work()
			_, err := conn.ExecContext(ctx, "SELECT pg_advisory_unlock($1)", 1)
			return err
		}, nil
	}})
}
