package sqltest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// A replica that restarts after a migration tool has dropped the table must not replace it with an empty one.
func TestConnect_ReplacesNoLostTable(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		first := d.newStore(t)
		must(t, first.Put(bg, acquire(t, first, "job", "a", time.Hour), []byte("paused")))
		d.exec(t, "DROP TABLE "+d.table)

		_, err := sqlstore.Config{Table: d.table}.Connect(bg, d.driver, d.dsn)
		if err == nil || !strings.Contains(err.Error(), "sql create --table "+d.table) || !strings.Contains(err.Error(), "Config.CreateTable") {
			t.Errorf("error %v, want both ways to create the table", err)
		}
	})
}

// setPostgresVariables makes the defaults of the drivers lead to the test's own server.
func setPostgresVariables(t *testing.T) (dir string) {
	skipIfShort(t)
	dir = servers.Require(t, sharedPostgres).Dir
	t.Setenv("PGHOST", dir)
	t.Setenv("PGUSER", "raftlease")
	t.Setenv("PGDATABASE", "postgres")
	return dir
}

// A replica whose DATABASE_URL is unset, or whose file name has a stray character, must not start a store of its own.
func TestConnect_StartsNoSecondStore(t *testing.T) {
	setPostgresVariables(t)
	t.Chdir(t.TempDir())
	for driver, dsn := range map[string]string{"pgx": "", "sqlite": "leases.db\r"} {
		if _, err := (sqlstore.Config{Table: uniqueTable()}).Connect(bg, driver, dsn); err == nil || !strings.Contains(err.Error(), "is missing") {
			t.Errorf("%s, %q: error %v, want that the table is missing", driver, dsn, err)
		}
	}
}

// The quotes that docker --env-file keeps, and similar mistakes, must neither open another store nor print the password.
func TestConnect_RefusesAMangledDSN(t *testing.T) {
	url := "postgres://app:hunter2@/app?host=" + setPostgresVariables(t)
	t.Chdir(t.TempDir())
	mangled := []string{`"` + url + `"`, "'" + url + "'", " " + url, "\ufeff" + url, "jdbc:" + url}
	for driver, dsns := range map[string][]string{"pgx": mangled, "postgres": mangled, "sqlite": {`"leases.db"`}, "mysql": {`"app:hunter2@unix(socket)/app"`}} {
		for _, dsn := range dsns {
			_, err := sqlstore.Config{CreateTable: true}.Connect(bg, driver, dsn)
			if !errors.Is(err, lease.ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s, %q: error %v, want lease.ErrInvalid without the password", driver, dsn, err)
			}
		}
	}
}

// libpq's variables are a common way to name the server, and a password may look like a URL.
func TestConnect_AcceptsVariablesAndKeywords(t *testing.T) {
	d := openPostgres(t)
	d.newStore(t)
	setPostgresVariables(t)
	for _, dsn := range []string{"", "password='a://b'"} {
		s, err := sqlstore.Config{Table: d.table}.Connect(bg, "pgx", dsn)
		must(t, err)
		must(t, s.Close())
	}
}
