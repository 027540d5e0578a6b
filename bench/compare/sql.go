package main

import (
	"context"
	"database/sql"
	"path/filepath"

	_ "github.com/jackc/pgx/v5/stdlib" // driver "pgx"
	_ "modernc.org/sqlite"             // driver "sqlite"

	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/kit/servers"
)

func startPostgresServer() (*servers.Server, error) {
	return servers.Postgres("fsync=on", "synchronous_commit=on")
}

func startPostgres(ctx context.Context, _ string) (instance, error) {
	s, err := startPostgresServer()
	if err != nil {
		return instance{}, err
	}
	in, err := startSQLStore(ctx, sqlstore.Postgres, s.Driver, s.DSN, 32, "SELECT 'PostgreSQL ' || split_part(version(), ' ', 2)")
	in.server = s
	return in, err
}

// startSQLite starts a SQLite store with one connection. SQLite allows one writer at a time, and further connections
// would only poll for its lock.
func startSQLite(ctx context.Context, dir string) (instance, error) {
	dsn := filepath.Join(dir, "leases.db") + "?_pragma=journal_mode(wal)&_pragma=synchronous(full)"
	return startSQLStore(ctx, sqlstore.SQLite, "sqlite", dsn, 1, "SELECT 'SQLite ' || sqlite_version()")
}

func startSQLStore(ctx context.Context, d sqlstore.Dialect, driver, dsn string, connections int, versionQuery string) (in instance, err error) {
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return in, err
	}
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	if err := db.QueryRowContext(ctx, versionQuery).Scan(&in.version); err != nil {
		return in, err
	}
	store, err := sqlstore.Config{Timeout: stepTimeout}.Open(db, d)
	if err != nil {
		return in, err
	}
	in.holder = holderFactory(store)
	return in, store.Migrate(ctx)
}
