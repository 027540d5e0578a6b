package sqltest

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// Statements that harden a PostgreSQL database.
const (
	denySchemaList = "REVOKE SELECT ON pg_namespace FROM PUBLIC;"
	denyCatalog    = "REVOKE SELECT ON ALL TABLES IN SCHEMA pg_catalog, information_schema FROM PUBLIC;"
	denySettings   = "REVOKE SELECT ON pg_settings FROM PUBLIC; REVOKE EXECUTE ON FUNCTION pg_show_all_settings() FROM PUBLIC;"
	denyRecovery   = "REVOKE EXECUTE ON FUNCTION pg_is_in_recovery() FROM PUBLIC;"
	denySetConfig  = "REVOKE EXECUTE ON FUNCTION set_config(text, text, boolean) FROM PUBLIC;"
	denyPublic     = "REVOKE ALL ON SCHEMA public FROM PUBLIC;"
)

// openHardenedPostgres creates a database and runs the statements hardening in it. It returns an administrator's
// connection, and a function that connects as an ordinary role, with additional session settings. The database, the
// role, the role's schema and the table all have the same name.
func openHardenedPostgres(t *testing.T, hardening string) (admin database, connect func(more string) database) {
	server := openPostgres(t)
	name := server.table
	server.exec(t, "CREATE DATABASE "+name)
	server.exec(t, "CREATE ROLE "+name+" LOGIN")
	admin = open(t, sqlstore.Postgres, "pgx", server.dsn+" dbname="+name, name)
	admin.exec(t, "CREATE SCHEMA AUTHORIZATION "+name+"; "+hardening)
	return admin, func(more string) database {
		return open(t, sqlstore.Postgres, "pgx", admin.dsn+" user="+name+more, name)
	}
}

// checkServesLeases checks that s grants, refuses, renews, lists and releases the lease "job".
func checkServesLeases(t *testing.T, s *sqlstore.Store) {
	t.Helper()
	g := acquire(t, s, "job", "a", time.Hour)
	if _, err := s.Acquire(bg, "job", "b", time.Hour); !errors.Is(err, lease.ErrHeld) {
		t.Errorf("a second owner: error %v, want lease.ErrHeld", err)
	}
	g, err := s.Renew(bg, g, time.Hour)
	must(t, err)
	must(t, s.Put(bg, g, []byte("data")))
	if list, err := s.List(bg, "job"); len(list) != 1 || err != nil {
		t.Errorf("List: %+v, error %v, want the lease", list, err)
	}
	release(t, s, g)
	checkTokenIncreased(t, acquire(t, s, "job", "b", time.Hour), g)
	_, err = s.Diagnose(bg)
	must(t, err)
}

func TestPostgres_HardenedRoleCreatesAndUsesItsTables(t *testing.T) {
	for name, hardening := range map[string]string{
		"no list of schemas and no public schema": denySchemaList + denyPublic,
		"no catalog and no functions of settings": denyCatalog + denySettings + denyRecovery,
	} {
		t.Run(name, func(t *testing.T) {
			_, connect := openHardenedPostgres(t, hardening)
			d := connect(` search_path='"$user", missing, "", public'`)
			checkServesLeases(t, d.newStore(t))
			must(t, d.registry(t).Swap(bg, cluster.Record{}, cluster.Record{Cluster: "c"}))
		})
	}
}

// G1: a role that may not read the catalog creates no table that could hide another, and Diagnose finds one that does.
func TestPostgres_HardenedRoleHidesNoTable(t *testing.T) {
	admin, connect := openHardenedPostgres(t, denyCatalog+denyPublic)
	admin.newStore(t)
	as := connect("")
	s := as.unmigratedStore(t)
	grant := func(err error) {
		t.Helper()
		admin.exec(t, strings.Replace(requireRepairStatement(t, "Migrate", err), "the user", admin.table, 1))
	}
	grant(s.Migrate(bg)) // lets the role see that the table exists
	grant(s.Migrate(bg)) // lets it use the table's schema
	admin.exec(t, "GRANT SELECT ON "+admin.table+" TO "+admin.table)
	must(t, s.Migrate(bg))

	admin.exec(t, "REVOKE SELECT ON pg_class FROM "+admin.table)
	as.exec(t, s.Schema())
	s = connect("").unmigratedStore(t)
	if got, err := s.Diagnose(bg); got.Hides != "public" || !errors.Is(err, sqlstore.ErrUnsafeTable) {
		t.Errorf("%+v, error %v, want public and sqlstore.ErrUnsafeTable", got, err)
	}
	admin.exec(t, denyPublic+"REVOKE ALL ON SCHEMA public FROM "+admin.table)
	_, err := connect("").unmigratedStore(t).Diagnose(bg)
	must(t, err) // a schema that the role cannot see into is no finding
}

// Without pg_show_all_settings, the store still tells a read-only role from a demoted database.
func TestPostgres_HardenedRoleInAReadOnlySession(t *testing.T) {
	admin, connect := openHardenedPostgres(t, denySettings)
	name, d := admin.table, connect("")
	g := acquire(t, d.newStore(t), "job", "a", time.Hour)
	d.registry(t)
	get := func(more string) error {
		_, err := connect(more).unmigratedStore(t).Get(bg, "job")
		return err
	}
	checkNamesPrivilege := func(err error) {
		t.Helper()
		if !errors.Is(err, sqlstore.ErrReadOnly) || !strings.Contains(err.Error(), "needs EXECUTE on pg_show_all_settings()") {
			t.Errorf("error %v, want sqlstore.ErrReadOnly with the missing privilege", err)
		}
	}
	checkNamesPrivilege(get(" default_transaction_read_only=on"))
	for _, role := range []string{name, name + " IN DATABASE " + name} {
		admin.exec(t, "ALTER ROLE "+role+" SET default_transaction_read_only = on")
		must(t, get(""))
		admin.exec(t, "ALTER ROLE "+role+" RESET ALL")
	}

	admin.exec(t, "ALTER ROLE "+name+" IN DATABASE postgres SET default_transaction_read_only = on")
	admin.exec(t, "ALTER DATABASE "+name+" SET default_transaction_read_only = on")
	checkAllCallsRefused(t, connect(""), g)
	admin.exec(t, denyCatalog) // its connection is older than the setting
	checkNamesPrivilege(get(""))
}

// MariaDB shows no index to a user who has only column privileges.
func TestMySQL_ChecksTheKeyWithColumnPrivileges(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		if d.dsn == os.Getenv(mysqlDSNEnv) {
			t.Skip("creates a user")
		}
		d.newStore(t)
		const columns = "(name, owner, token, ttl, expires, data_token, data, updated)"
		d.exec(t, "CREATE USER "+d.table+"@localhost")
		d.exec(t, "GRANT SELECT "+columns+", INSERT "+columns+", UPDATE "+columns+" ON "+d.table+" TO "+d.table+"@localhost")
		config, err := mysql.ParseDSN(d.dsn)
		must(t, err)
		config.User = d.table
		s := open(t, d.dialect, d.driver, config.FormatDSN(), d.table).newStore(t)
		checkServesLeases(t, s)

		d.exec(t, "ALTER TABLE "+d.table+" DROP PRIMARY KEY, ADD PRIMARY KEY (name, owner)")
		requireRepairStatement(t, "a key of two columns", s.Migrate(bg))
		d.exec(t, "ALTER TABLE "+d.table+" DROP PRIMARY KEY")
		d.exec(t, requireRepairStatement(t, "no key", s.Migrate(bg)))
		must(t, s.Migrate(bg))
	})
}
