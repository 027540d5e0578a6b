// Package database opens the database that --store or --cluster names. It links the drivers for PostgreSQL, MySQL,
// SQL Server and SQLite, accepts the connection strings of their usual clients, and explains their errors.
//
// A connection string may contain a password, so the errors of this package never quote one.
package database

import (
	"database/sql"

	"github.com/raftlease/raftlease/sqlstore"
)

// Pool is a connection pool, with what package sqlstore needs to know about its database.
type Pool struct {
	DB      *sql.DB
	Dialect sqlstore.Dialect
	Listen  sqlstore.Listener // nil unless the database can notify waiters of a release
}

// Open returns a pool for a connection string. It does not connect, so an error means that the string is invalid. The
// caller must close the pool's DB.
func Open(text string) (Pool, error) {
	dialect, driver, dsn, err := parseDatabase(text)
	if err != nil {
		return Pool{}, err
	}
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return Pool{}, err
	}
	pool := Pool{DB: db, Dialect: dialect}
	if driver == postgresDriver {
		pool.Listen = listenPostgres(dsn)
	}
	return pool, nil
}
