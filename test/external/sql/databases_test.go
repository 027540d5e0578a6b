package sqltest

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/hex"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	_ "github.com/mattn/go-sqlite3"
	_ "modernc.org/sqlite"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

var bg = context.Background()

// database is a connection pool together with the test's own table.
type database struct {
	*sql.DB
	dialect sqlstore.Dialect
	table   string
	driver  string
	dsn     string
}

// open connects to a database.
func open(t testing.TB, d sqlstore.Dialect, driver, dsn, table string) database {
	t.Helper()
	return database{DB: openDB(t, driver, dsn), dialect: d, table: table, driver: driver, dsn: dsn}
}

// newPool returns another connection pool, as another process would have.
func (d database) newPool(t testing.TB) *sql.DB {
	t.Helper()
	return openDB(t, d.driver, d.dsn)
}

// databaseOpeners maps subtest names to functions that open the database.
var databaseOpeners = map[string]func(t testing.TB) database{
	"sqlite": openSQLite, "sqlite in C": openCgoSQLite, "postgres": openPostgres, "pgbouncer": openPgBouncer,
	"mariadb": openMariaDB, "mysql": openMySQL, "sqlserver": openSQLServer,
}

// engines lists one key of databaseOpeners for each database product, without alternative drivers and poolers.
var engines = []string{"sqlite", "postgres", "mariadb", "mysql", "sqlserver"}

// forEachDatabase runs a test on all databases.
func forEachDatabase(t *testing.T, test func(t *testing.T, d database)) {
	t.Helper()
	forEachDatabaseIn(t, slices.Sorted(maps.Keys(databaseOpeners)), test)
}

func forEachDatabaseIn(t *testing.T, names []string, test func(t *testing.T, d database)) {
	t.Helper()
	for _, name := range names {
		t.Run(name, func(t *testing.T) { test(t, databaseOpeners[name](t)) })
	}
}

// skipIfShort skips the test under go test -short.
func skipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: starts a server or waits for leases to expire")
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openSQLite(t testing.TB) database {
	t.Helper()
	return openSQLiteWith(t, "&_pragma=busy_timeout(2000)")
}

// openSQLiteWith opens a new file, with additional driver parameters.
func openSQLiteWith(t testing.TB, more string) database {
	t.Helper()
	dsn := "file:" + filepath.Join(t.TempDir(), "leases.db") + "?_pragma=journal_mode(wal)&_pragma=synchronous(off)" + more
	return open(t, sqlstore.SQLite, "sqlite", dsn, sqlstore.DefaultTable)
}

// openCgoSQLite opens a new file with the cgo driver.
func openCgoSQLite(t testing.TB) database {
	t.Helper()
	dsn := "file:" + filepath.Join(t.TempDir(), "leases.db") + "?_journal_mode=WAL&_synchronous=OFF&_busy_timeout=2000"
	return open(t, sqlstore.SQLite, "sqlite3", dsn, sqlstore.DefaultTable)
}

func openPostgres(t testing.TB) database {
	t.Helper()
	return openPostgresWith(t, "")
}

// openPostgresWith connects to the private server, with additional session settings.
func openPostgresWith(t testing.TB, more string) database {
	t.Helper()
	return open(t, sqlstore.Postgres, "pgx", postgresDSN(t)+more, uniqueTable())
}

func uniqueTable() string {
	var id [6]byte
	rand.Read(id[:])
	return "leases_" + hex.EncodeToString(id[:])
}

func openDB(t testing.TB, driver, dsn string) *sql.DB {
	t.Helper()
	db, err := openSmallPool(driver, dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Errorf("close the database: %v", err)
		}
	})
	return db
}

// openSmallPool is like sql.Open, but limits the pool to as many connections as a small service has.
func openSmallPool(driver, dsn string) (*sql.DB, error) {
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return nil, err
	}
	const conns = 16
	db.SetMaxOpenConns(conns)
	db.SetMaxIdleConns(conns)
	return db, nil
}

// newStore opens a store, and creates its table if that is missing.
func (d database) newStore(t testing.TB) *sqlstore.Store {
	t.Helper()
	return d.newStoreWithConfig(t, sqlstore.Config{})
}

// unmigratedStore opens a store without checking or creating its table.
func (d database) unmigratedStore(t testing.TB) *sqlstore.Store {
	t.Helper()
	s, err := sqlstore.Config{Table: d.table}.Open(d.DB, d.dialect)
	must(t, err)
	return s
}

func (d database) newStoreWithConfig(t testing.TB, c sqlstore.Config) *sqlstore.Store {
	t.Helper()
	return d.newStoreOnPool(t, d.DB, c)
}

func (d database) newStoreOnPool(t testing.TB, db *sql.DB, c sqlstore.Config) *sqlstore.Store {
	t.Helper()
	c.Table = d.table
	s, err := c.Open(db, d.dialect)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Migrate(bg); err != nil {
		t.Fatal(err)
	}
	return s
}

// exec runs a statement directly, bypassing the store.
func (d database) exec(t testing.TB, text string, args ...any) {
	t.Helper()
	if _, err := d.ExecContext(bg, text, args...); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	// Wait for the database's clock to advance. If the statement deleted a row within the same millisecond as its
	// grant, the next token could repeat. No real operator or failover is that fast.
	now := func() (ms float64) {
		if err := d.QueryRowContext(bg, "SELECT "+clockExpression(d.dialect)).Scan(&ms); err != nil {
			t.Fatal(err)
		}
		return ms
	}
	done := now()
	eventually(t, "the next millisecond", func() bool { return now() > done+1 })
}

func (d database) begin(t testing.TB) *sql.Tx {
	t.Helper()
	tx, err := d.BeginTx(bg, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback() }) // no effect after a commit
	return tx
}

func acquire(t testing.TB, s lease.Store, name, owner string, ttl time.Duration) lease.Grant {
	t.Helper()
	g, err := s.Acquire(bg, name, owner, ttl)
	if err != nil {
		t.Fatalf("acquire %q for %q: %v", name, owner, err)
	}
	return g
}

func release(t testing.TB, s lease.Store, g lease.Grant) {
	t.Helper()
	if err := s.Release(bg, g); err != nil {
		t.Fatalf("release %q: %v", g.Name, err)
	}
}
