package main

import (
	"context"
	"database/sql"
	"path/filepath"

	_ "github.com/jackc/pgx/v5/stdlib" // driver "pgx"
	_ "modernc.org/sqlite"             // driver "sqlite"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/sqlstore"
)

func startPostgresServer() (*servers.Server, error) {
	return servers.Postgres("fsync=on", "synchronous_commit=on")
}

func startPostgres(ctx context.Context, _ string) (instance, error) {
	s, err := startPostgresServer()
	if err != nil {
		return instance{}, err
	}
	in, err := openPostgresStore(ctx, s)
	in.server = s
	return in, err
}

// startSQLite starts a SQLite store as the manual does, with its DSN and the pool of Connect.
func startSQLite(ctx context.Context, dir string) (instance, error) {
	dsn := filepath.Join(dir, "leases.db") + "?_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)"
	store, err := sqlstore.Config{Timeout: stepTimeout, CreateTable: true}.Connect(ctx, "sqlite", dsn)
	if err != nil {
		return instance{}, err
	}
	diagnosis, err := store.Diagnose(ctx)
	return instance{holder: holderFactory(store), version: diagnosis.Version}, err
}

func openPostgresStore(ctx context.Context, s *servers.Server) (in instance, err error) {
	const connections, versionQuery = 32, "SELECT 'PostgreSQL ' || split_part(version(), ' ', 2)"
	db, err := sql.Open(s.Driver, s.DSN)
	if err != nil {
		return in, err
	}
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	if err := db.QueryRowContext(ctx, versionQuery).Scan(&in.version); err != nil {
		return in, err
	}
	store, err := sqlstore.Config{Timeout: stepTimeout}.Open(db, sqlstore.Postgres)
	if err != nil {
		return in, err
	}
	in.holder = holderFactory(store)
	return in, store.Migrate(ctx)
}
