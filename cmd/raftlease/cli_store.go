package main

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/database"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// store is a cluster or a SQL table.
type store = lease.CommonStore

// maxConnections bounds the pool of a tableStore, as sqlstore.Connect does, because some commands hold many leases.
const maxConnections = 16

// tableStore is a SQL store that owns its connection pool.
type tableStore struct {
	*sqlstore.Store
	db *sql.DB
}

// Close implements io.Closer.
func (t tableStore) Close() error { return errors.Join(t.Store.Close(), t.db.Close()) }

// openStore returns the store that the flags select: the table at --store, or else the cluster at --addr.
func (c *cli) openStore() (store, error) {
	// Do not guess which of the two the user meant, because each store grants its own leases.
	if c.envVariableByFlag["addr"] != "" && c.envVariableByFlag["store"] != "" {
		return nil, usageError{errors.New("the variables RAFTLEASE_ADDR and RAFTLEASE_STORE are both set: unset one, or choose with --addr or --store")}
	}
	if c.store == "" {
		return c.connect()
	}
	return c.openTable()
}

func (c *cli) openTable() (tableStore, error) {
	if err := c.checkTimeout(); err != nil {
		return tableStore{}, err
	}
	if err := c.checkNoPasswordInFlag("store", c.store); err != nil {
		return tableStore{}, err
	}
	pool, err := database.Open(c.store)
	if err != nil {
		return tableStore{}, usageError{fmt.Errorf("--store: %w", err)}
	}
	pool.DB.SetMaxOpenConns(maxConnections)
	config := sqlstore.Config{Table: c.table, Limits: anyTTL, Timeout: c.timeout, Listen: pool.Listen}
	s, err := config.Open(pool.DB, pool.Dialect)
	if err != nil {
		return tableStore{}, errors.Join(err, pool.DB.Close())
	}
	c.warnOfMountedFile(c.store)
	return tableStore{s, pool.DB}, nil
}

// warnOfMountedFile warns if url names a SQLite file that is mounted without its directory. That is no error, because it is
// safe while only one container uses the file.
func (c *cli) warnOfMountedFile(url string) {
	if path := database.MountedAlone(url); path != "" {
		fmt.Fprintf(c.err, "raftlease: warning: %s\n", database.MountWarning(path))
	}
}

// checkNoPasswordInFlag returns an error if a flag's value contains a password and came from the command line. A
// password from an environment variable is allowed.
func (c *cli) checkNoPasswordInFlag(flag, value string) error {
	if c.envVariableByFlag[flag] != "" || !database.HasPassword(value) {
		return nil
	}
	return usageError{fmt.Errorf("--%s contains a password, which other users of this machine can see in the process list: "+
		"set the variable RAFTLEASE_%s instead", flag, strings.ToUpper(flag))}
}
