// Package quick runs the contract suite on SQLite for the quick test tier. It is separate from
// package sqltest because that package compiles every driver, one of them with cgo.
package quick

import (
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
	"github.com/raftlease/raftlease/sqlstore"
)

func TestSQLite_Contract(t *testing.T) {
	const patience = time.Minute
	dsn := "file:" + filepath.Join(t.TempDir(), "leases.db") + "?_pragma=busy_timeout(2000)&_pragma=journal_mode(wal)&_pragma=synchronous(off)"
	open := func(t testing.TB) lease.Store {
		db, err := sql.Open("sqlite", dsn)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		db.SetMaxIdleConns(64) // under the race detector, reopening connections takes the CPU that the holders need
		// The suite repeats a call that times out, but nothing repeats Migrate, which runs while the other cases use all CPU.
		s, err := sqlstore.Config{Timeout: patience}.Open(db, sqlstore.SQLite)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		return s
	}
	open(t) // creates the table before the cases run in parallel
	leasetest.Suite{
		Patience: patience,
		Open:     open,
		Others:   func(t testing.TB, _ lease.Store) []lease.Store { return []lease.Store{open(t)} },
		Reopen:   func(t testing.TB, _ lease.Store) lease.Store { return open(t) },
	}.Run(t)
}
