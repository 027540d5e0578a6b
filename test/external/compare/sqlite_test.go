package compare

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"modernc.org/sqlite"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/sqlstore"
)

// sqliteDSN returns the DSN of a file. Like the PostgreSQL server of the scenarios, it does not wait for the disk.
func sqliteDSN(file string) string {
	return file + "?_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)&_pragma=synchronous(off)"
}

// openSQLite returns a testbed whose workers share a SQLite file.
func openSQLite(t testing.TB, ttl time.Duration) *testbed {
	t.Helper()
	file := filepath.Join(t.TempDir(), "leases.db")
	s := newTestbed(t)
	s.useDatabase(&servers.Server{Driver: "sqlite", DSN: sqliteDSN(file)}, sqlstore.SQLite)
	// If worker a were frozen during a probe, it would keep the whole file locked.
	s.startWorkers(ttl, childSpec{SQLiteFile: file, NoProbes: true}, childSpec{SQLiteFile: file})
	return s
}

// openSQLiteFile opens a worker's database. The store reads the time with julianday('now'), so an adjustable clock
// shadows that function in the whole process.
func (c *child) openSQLiteFile() (*sql.DB, error) {
	const julianDayOfUnixEpoch = 2440587.5
	err := sqlite.RegisterDeterministicScalarFunction("julianday", 1, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return julianDayOfUnixEpoch + c.sqliteClock.Now().Wall.Hours()/24, nil
	})
	if err != nil {
		return nil, err
	}
	return sql.Open("sqlite", sqliteDSN(c.SQLiteFile))
}

// stepSQLiteClock sets the database's clock forward. SQLite runs inside each worker.
func stepSQLiteClock(s *testbed) {
	s.establishHolder()
	s.b.send("step-sqlite", "1h")
	s.a.send("step-sqlite", "1h")
}

// restoreOldSQLiteBackup restores a backup from before the grant, as the command .restore of SQLite's shell does.
func restoreOldSQLiteBackup(s *testbed) {
	ctx, backup := testContext(s.t), filepath.Join(s.t.TempDir(), "backup.db")
	conn, err := s.db.Conn(ctx)
	must(s.t, err)
	defer conn.Close()
	_, err = conn.ExecContext(ctx, "VACUUM INTO ?", backup)
	must(s.t, err)
	s.establishHolder()
	type restorer interface {
		NewRestore(source string) (*sqlite.Backup, error)
	}
	must(s.t, conn.Raw(func(driverConn any) error {
		restore, err := driverConn.(restorer).NewRestore(backup)
		if err != nil {
			return err
		}
		_, err = restore.Step(-1) // all pages
		return errors.Join(err, restore.Finish())
	}))
}
