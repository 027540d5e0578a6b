// Package jobs runs the model test of package jobs on SQLite. It is separate from the other SQL tests
// because it replaces SQLite's clock in the whole process.
package jobs

import (
	"database/sql/driver"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"modernc.org/sqlite"

	"github.com/raftlease/raftlease/sqlstore"
	_ "github.com/raftlease/raftlease/test/bubble"
	"github.com/raftlease/raftlease/test/jobmodel"
)

// The store reads the time with julianday('now'), which must return virtual time.
func init() {
	sqlite.MustRegisterScalarFunction("julianday", 1, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return float64(time.Now().UnixMilli())/86400000 + 2440587.5, nil
	})
}

func TestOutcomes_SQLite(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: makes thousands of transactions")
	}
	jobmodel.ForSeeds(t, 2, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			dsn := "file:" + filepath.Join(t.TempDir(), "leases.db") + "?_pragma=journal_mode(wal)&_pragma=synchronous(off)"
			store, err := sqlstore.Config{}.Connect(t.Context(), "sqlite", dsn)
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			if err := store.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			jobmodel.Run(t, seed, 20, store, nil)
		})
	})
}
