package main

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// store is where leases are kept: a cluster, or a table.
type store = lease.CommonStore

// table is a store on a SQL table that closes its connections.
type table struct {
	*sqlstore.Store
	db *sql.DB
}

// Close implements io.Closer.
func (t table) Close() error { return errors.Join(t.Store.Close(), t.db.Close()) }

// open returns the store that the flags name: the table at --store, or else the
// cluster at --addr.
func (c *cli) open() (store, error) {
	if c.variables["addr"] != "" && c.variables["store"] != "" { // a lease in one is none in the other
		return nil, usageError{errors.New("the variables RAFTLEASE_ADDR and RAFTLEASE_STORE are both set: unset one, or choose with --addr or --store")}
	}
	if c.store == "" {
		return c.connect()
	}
	return c.openTable()
}

func (c *cli) openTable() (table, error) {
	if err := c.checkTimeout(); err != nil {
		return table{}, err
	}
	if err := c.checkPassword("store", c.store); err != nil {
		return table{}, err
	}
	dialect, driver, dsn, err := database(c.store)
	if err != nil {
		return table{}, usageError{fmt.Errorf("--store: %w", err)}
	}
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return table{}, usageError{fmt.Errorf("--store: %w", err)}
	}
	config := sqlstore.Config{Table: c.table, Limits: anyTTL, Timeout: c.timeout}
	if driver == postgresDriver {
		config.Listen = listenPostgres(dsn)
	}
	s, err := config.Open(db, dialect)
	if err != nil {
		return table{}, errors.Join(err, db.Close())
	}
	return table{s, db}, nil
}

// checkPassword refuses a password in the value of a flag.
func (c *cli) checkPassword(flag, value string) error {
	if c.variables[flag] != "" || !hasPassword(value) {
		return nil
	}
	return usageError{fmt.Errorf("--%s contains a password, which other users of this machine can see in the process list: "+
		"set the variable RAFTLEASE_%s instead", flag, strings.ToUpper(flag))}
}
