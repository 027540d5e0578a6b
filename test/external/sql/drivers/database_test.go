package drivers

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

var driverPath = flag.String("driver", "", "the import path of the driver, which a further file must import")

var bg = context.Background()

const (
	marks    = fence.Table("marks")
	patience = time.Minute
)

// database is a new database with the tables of a store, of marks, and of a service's orders.
type database struct {
	driver, dsn string
	dialect     sqlstore.Dialect
}

// openDatabase starts the database of the driver under test. Only SQLite uses the journal mode and the busy timeout.
func openDatabase(t *testing.T, journal string, busyTimeout time.Duration) (d database) {
	uses := func(name string) bool { return strings.Contains(*driverPath, name) }
	start := func(start func() (*servers.Server, error)) string {
		server := servers.Require(t, start)
		t.Cleanup(func() { server.Close() })
		return server.DSN
	}
	postgres := func() (*servers.Server, error) { return servers.Postgres("fsync=off") }
	file := "file:" + filepath.Join(t.TempDir(), "app.db")
	pragmas := fmt.Sprintf("%s?_pragma=busy_timeout(%d)&_pragma=journal_mode(%s)", file, busyTimeout.Milliseconds(), journal)
	switch {
	case *driverPath == "":
		t.Skip("tools/check-drivers runs this test")
	case uses("/pgx/"):
		d = database{"pgx", start(postgres), sqlstore.Postgres}
	case uses("/pq"):
		d = database{"postgres", start(postgres), sqlstore.Postgres}
	case uses("/mysql"):
		d = database{"mysql", start(servers.MariaDB) + "&lock_wait_timeout=1", sqlstore.MySQL}
	case uses("/mattn/"):
		d = database{"sqlite3", fmt.Sprintf("%s?_busy_timeout=%d&_journal_mode=%s", file, busyTimeout.Milliseconds(), journal), sqlstore.SQLite}
	case uses("/ncruces/"):
		d = database{"sqlite3", pragmas, sqlstore.SQLite}
	default:
		d = database{"sqlite", pragmas, sqlstore.SQLite}
	}
	db := d.newPool(t)
	must(t, d.openStore(t, db).Migrate(bg))
	must(t, marks.Migrate(bg, db))
	exec(t, db, "CREATE TABLE orders (id integer)")
	return d
}

func usesSQLite() bool { return strings.Contains(*driverPath, "sqlite") }

func (d database) newPool(t testing.TB) *sql.DB {
	db, err := sql.Open(d.driver, d.dsn)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

// openStore returns a store that shares db with the service.
func (d database) openStore(t testing.TB, db *sql.DB) *sqlstore.Store {
	s, err := sqlstore.Open(db, d.dialect)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// connect returns a store with a pool of its own.
func (d database) connect(t testing.TB) *sqlstore.Store {
	s, err := sqlstore.Config{Timeout: patience}.Connect(bg, d.driver, d.dsn)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// checkLosesNothing makes a grant through s and an insert through db. Another process must see both, and be able to write.
func checkLosesNothing(t *testing.T, s *sqlstore.Store, db *sql.DB, other *sqlstore.Store, otherDB *sql.DB, id int) {
	t.Helper()
	g := acquire(t, s, fmt.Sprint("order/", id))
	exec(t, db, fmt.Sprintf("INSERT INTO orders VALUES (%d)", id))
	if r, err := other.Get(bg, g.Name); r.Token != g.Token {
		t.Fatalf("the acknowledged grant of %s is lost: error %v", g.Name, err)
	}
	if err := otherDB.QueryRow(fmt.Sprint("SELECT id FROM orders WHERE id = ", id)).Scan(&id); err != nil {
		t.Fatalf("the service's acknowledged order %d is lost: %v", id, err)
	}
	ctx, cancel := context.WithTimeout(bg, patience)
	defer cancel()
	must(t, other.Release(ctx, g))
}

func acquire(t testing.TB, s lease.Store, name string) lease.Grant {
	t.Helper()
	ctx, cancel := context.WithTimeout(bg, patience)
	defer cancel()
	g, err := s.Acquire(ctx, name, "a", time.Hour)
	must(t, err)
	return g
}

func exec(t testing.TB, db *sql.DB, text string) {
	t.Helper()
	_, err := db.Exec(text)
	must(t, err)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
