package compare

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/sqlstore"
)

// database is the SQL store of a testbed.
type database struct {
	*servers.Server
	t  testing.TB
	db *sql.DB // the test's own connection
}

// fakeClockSearchPath is a DSN option that makes the adjustable clock shadow the database's own.
const fakeClockSearchPath = " search_path=clock,pg_catalog,public"

// createFakeClock creates an adjustable clock for all sessions that use fakeClockSearchPath.
const createFakeClock = `
CREATE SCHEMA clock;
CREATE TABLE clock.step (by interval NOT NULL);
INSERT INTO clock.step VALUES ('0');
CREATE FUNCTION clock.clock_timestamp() RETURNS timestamptz VOLATILE LANGUAGE sql
AS 'SELECT pg_catalog.clock_timestamp() + by FROM clock.step'`

// startPostgres starts a PostgreSQL server for one testbed.
func startPostgres(t testing.TB) *servers.Server {
	t.Helper()
	server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	t.Cleanup(func() { checkClose(t, server.Close) })
	return server
}

// openPostgres returns a testbed with its own PostgreSQL server.
func openPostgres(t testing.TB, ttl time.Duration) *testbed {
	t.Helper()
	server := startPostgres(t)
	s := newPostgresTestbed(t, server)
	s.startWorkers(ttl, childSpec{DSN: s.routeWorker("a", server)}, childSpec{DSN: s.routeWorker("b", server)})
	return s
}

// useDatabase makes server the testbed's database, and creates the workers' tables.
func (s *testbed) useDatabase(server *servers.Server, dialect sqlstore.Dialect) {
	s.t.Helper()
	db, err := sql.Open(server.Driver, server.DSN)
	must(s.t, err)
	s.t.Cleanup(func() { db.Close() })
	s.database = &database{server, s.t, db}
	for _, table := range []string{leaseTable, probeTable} {
		store, err := sqlstore.Config{Table: table, Timeout: waitLimit}.Open(db, dialect)
		must(s.t, err)
		must(s.t, store.Migrate(testContext(s.t)))
	}
}

// newPostgresTestbed prepares a PostgreSQL server, and returns a testbed without workers.
func newPostgresTestbed(t testing.TB, server *servers.Server) *testbed {
	t.Helper()
	s := newTestbed(t)
	s.useDatabase(server, sqlstore.Postgres)
	s.exec(createFakeClock)
	return s
}

// routeWorker redirects a worker's connections to server, through a symbolic link. It returns the worker's DSN, which
// is the same for every server.
func (d *database) routeWorker(worker string, server *servers.Server) string {
	d.t.Helper()
	link := filepath.Join(d.Dir, worker)
	must(d.t, os.Symlink(server.Dir, link+".new"))
	must(d.t, os.Rename(link+".new", link))
	return servers.PostgresAt(link) + fakeClockSearchPath
}

// exec executes a statement.
func (d *database) exec(text string) {
	d.t.Helper()
	_, err := d.db.ExecContext(testContext(d.t), text)
	must(d.t, err)
}

// replaceDatabase crashes the database and starts a replacement. Worker b reaches the replacement immediately.
// Worker a keeps trying the old server until its grant has ended.
func (s *testbed) replaceDatabase(replacement *servers.Server, start func()) {
	s.t.Helper()
	lost := s.a.expectNext("lost")
	must(s.t, s.Crash())
	start()
	s.routeWorker("b", replacement)
	lost()
	s.routeWorker("a", replacement)
}

// backup copies the database into a server that is not yet running.
func (d *database) backup(name string, standby bool) *servers.Server {
	d.t.Helper()
	c, err := d.Backup(name, standby)
	must(d.t, err)
	d.t.Cleanup(func() { checkClose(d.t, c.Stop) })
	return c
}

// startLaggingStandby starts a standby that has all commits so far, and receives no further ones.
func (d *database) startLaggingStandby() *servers.Server {
	d.t.Helper()
	standby := d.backup("standby", true)
	must(d.t, standby.Start())
	must(d.t, d.AwaitStandby(testContext(d.t)))
	must(d.t, standby.StopFollowing(testContext(d.t)))
	return standby
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkClose(t testing.TB, end func() error) {
	if err := end(); err != nil {
		t.Error(err)
	}
}
