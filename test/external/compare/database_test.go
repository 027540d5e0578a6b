package compare

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/servers"
)

// database is the SQL store's side of a stage.
type database struct {
	*servers.Server
	t  testing.TB
	db *sql.DB // the test's own
}

// shadowed is where a clock that can be stepped hides the database's own.
const shadowed = " search_path=clock,pg_catalog,public"

// steppable makes the clock of the database one that can be stepped, for all
// sessions that are shadowed.
const steppable = `
CREATE SCHEMA clock;
CREATE TABLE clock.step (by interval NOT NULL);
INSERT INTO clock.step VALUES ('0');
CREATE FUNCTION clock.clock_timestamp() RETURNS timestamptz VOLATILE LANGUAGE sql
AS 'SELECT pg_catalog.clock_timestamp() + by FROM clock.step'`

// postgres starts a PostgreSQL server for one stage.
func postgres(t testing.TB) *servers.Server {
	t.Helper()
	server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	t.Cleanup(func() { closed(t, server.Close) })
	return server
}

// onPostgres opens a stage on a PostgreSQL server of its own.
func onPostgres(t testing.TB) *stage {
	t.Helper()
	server := postgres(t)
	s := stageOn(t, server)
	s.employ(part{DSN: s.address("a", server)}, part{DSN: s.address("b", server)})
	return s
}

// on makes a server that of the stage, with the tables of the workers.
func (s *stage) on(server *servers.Server, dialect sqlstore.Dialect) {
	s.t.Helper()
	db, err := sql.Open(server.Driver, server.DSN)
	must(s.t, err)
	s.t.Cleanup(func() { db.Close() })
	s.database = &database{server, s.t, db}
	for _, table := range []string{leaseTable, probeTable} {
		store, err := sqlstore.Config{Table: table, Timeout: patience}.Open(db, dialect)
		must(s.t, err)
		must(s.t, store.Migrate(patient(s.t)))
	}
}

// stageOn prepares a PostgreSQL server, and a stage without workers.
func stageOn(t testing.TB, server *servers.Server) *stage {
	t.Helper()
	s := newStage(t)
	s.on(server, sqlstore.Postgres)
	s.do(steppable)
	return s
}

// address makes a server the one that a worker finds, and returns the worker's
// DSN, which stays.
func (d *database) address(worker string, is *servers.Server) string {
	d.t.Helper()
	link := filepath.Join(d.Dir, worker)
	must(d.t, os.Symlink(is.Dir, link+".new"))
	must(d.t, os.Rename(link+".new", link))
	return servers.PostgresAt(link) + shadowed
}

// do runs a statement.
func (d *database) do(text string) {
	d.t.Helper()
	_, err := d.db.ExecContext(patient(d.t), text)
	must(d.t, err)
}

// replaced crashes the database and puts another in its place. b finds that one at
// once, and a when its grant is over: until then it looks for the old one.
func (s *stage) replaced(by *servers.Server, start func()) {
	s.t.Helper()
	lost := s.a.next("lost")
	must(s.t, s.Crash())
	start()
	s.address("b", by)
	lost()
	s.address("a", by)
}

// backup takes a copy of the database, a server that does not run yet.
func (d *database) backup(name string, standby bool) *servers.Server {
	d.t.Helper()
	c, err := d.Backup(name, standby)
	must(d.t, err)
	d.t.Cleanup(func() { closed(d.t, c.Stop) })
	return c
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func closed(t testing.TB, end func() error) {
	if err := end(); err != nil {
		t.Error(err)
	}
}
