package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/lease"
)

// Connect opens a database and returns a Store with the default configuration. See
// [Config.Connect].
func Connect(ctx context.Context, driver, dsn string) (*Store, error) {
	return Config{}.Connect(ctx, driver, dsn)
}

// Connect opens a connection pool with [sql.Open], creates the table if it is missing, and returns
// a Store that closes the pool when it is closed. It takes the place of raftlease.Open in a
// service that uses a [lease.CommonStore]. The pool has at most 16 connections, and further calls
// wait for one.
//
// The caller imports the driver. Its name selects the dialect: "pgx", "pgx/v5" or "postgres";
// "mysql"; "sqlserver" or "azuresql"; "sqlite" or "sqlite3". For any other driver or pool size,
// use [Config.Open].
func (c Config) Connect(ctx context.Context, driver, dsn string) (*Store, error) {
	var d Dialect
	switch driver {
	case "pgx", "pgx/v5", "postgres":
		d = Postgres
	case "mysql":
		d = MySQL
	case "sqlserver", "azuresql":
		d = SQLServer
	case "sqlite", "sqlite3":
		d = SQLite
	default:
		var f lease.Faults
		f.Add("driver", driver, `"pgx", "pgx/v5", "postgres", "mysql", "sqlserver", "azuresql", "sqlite" or "sqlite3"; use Open for other drivers`)
		return nil, f.Err()
	}
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return nil, fmt.Errorf("open the database: %w", err)
	}
	s, err := c.Open(db, d)
	if err == nil {
		s.ownPool = newOwnPool(db)
		err = s.Migrate(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return s, nil
}

// Close cancels the calls in flight and makes later ones fail with lease.ErrClosed. A canceled
// write also reports lease.ErrUnknownOutcome. Close waits for Config.Listen to return, and closes
// the pool if Connect opened it. It releases no lease. It is idempotent.
func (s *Store) Close() error {
	s.cancel()
	s.listener.close()
	s.batcher.close()
	if s.ownPool != nil {
		s.ownPool.shrink.Stop()
		return s.db.Close()
	}
	return nil
}
