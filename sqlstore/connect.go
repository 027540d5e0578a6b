package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/lease"
)

// maxConnections bounds the pool that Connect opens, so that a burst of calls cannot use up the database's connections.
// It is twice the number of calls that a jobs.Runner makes at once, which leaves connections for renewals. The bound
// cannot cause a deadlock, because no call asks for a connection while it has one.
//
// The pool keeps the default of two idle connections, although a burst then reconnects often. After a silent failover,
// each idle connection costs a call its whole timeout, and sixteen of them could outlast a lease.
const maxConnections = 16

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
// or to share a pool with the service, use [Config.Open].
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
	db.SetMaxOpenConns(maxConnections)
	s, err := c.Open(db, d)
	if err == nil {
		err = s.Migrate(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	s.ownsDB = true
	return s, nil
}

// Close cancels the calls in flight and makes later ones fail with lease.ErrClosed. A canceled
// write also reports lease.ErrUnknownOutcome. Close waits for Config.Listen to return, and closes
// the pool if Connect opened it. It releases no lease. It is idempotent.
func (s *Store) Close() error {
	s.cancel()
	s.listener.close()
	if s.ownsDB {
		return s.db.Close()
	}
	return nil
}
