package sqltest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// checkFunc fences tx with one of the two checks.
type checkFunc func(ctx context.Context, tx *sql.Tx, g lease.Grant) error

// stallTest is a lease with one kind of check.
type stallTest struct {
	database
	store *sqlstore.Store
	check checkFunc
}

// withEachCheck returns the lease "job" in new tables, once for each kind of check.
func withEachCheck(t *testing.T, d database) map[string]stallTest {
	marks, unchecked := d.createFenceTable(t), d.newStore(t)
	other := d
	other.table += "_checked"
	checked := other.newStore(t)
	return map[string]stallTest{
		"Table": {d, unchecked, func(ctx context.Context, tx *sql.Tx, g lease.Grant) error {
			return marks.Check(ctx, tx, g.Name, g.Token)
		}},
		"Store": {other, checked, checked.Check},
	}
}

// beginAs waits for the lease, and returns a transaction of db that has passed the check.
func (s stallTest) beginAs(t *testing.T, owner string, db *sql.DB) *sql.Tx {
	t.Helper()
	ctx, cancel := context.WithTimeout(bg, time.Minute)
	defer cancel()
	var g lease.Grant
	for err := lease.ErrHeld; err != nil; {
		if ctx.Err() != nil {
			t.Fatalf("%s has no grant: %v", owner, err)
		}
		g, err = s.store.Acquire(ctx, "job", owner, lease.DefaultTTL)
		<-time.After(100 * time.Millisecond)
	}
	tx, err := db.BeginTx(bg, nil)
	must(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	must(t, s.check(ctx, tx, g))
	return tx
}

// freeze leaves a checked transaction silent until the successor has committed.
func (s stallTest) freeze(t *testing.T) {
	frozen := s.beginAs(t, "a", s.DB)
	must(t, s.beginAs(t, "b", s.DB).Commit())
	if frozen.Commit() == nil {
		t.Error("the frozen holder has committed")
	}
}

// kill closes the socket of a checked transaction during an endless statement.
func (s stallTest) kill(t *testing.T) {
	config, err := pgx.ParseConfig(s.dsn)
	must(t, err)
	var socket net.Conn
	config.DialFunc = func(ctx context.Context, network, address string) (_ net.Conn, err error) {
		if socket != nil {
			return nil, net.ErrClosed // a killed process sends no cancel request
		}
		socket, err = new(net.Dialer).DialContext(ctx, network, address)
		return socket, err
	}
	db := stdlib.OpenDB(*config)
	defer db.Close()
	killed, statement := s.beginAs(t, "a", db), "SELECT pg_sleep(100) AS "+s.table
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { _, _ = killed.Exec(statement) })
	eventually(t, "the statement", func() bool {
		return s.queryCount(t, "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query = '"+statement+"'") > 0
	})
	must(t, socket.Close())
	must(t, s.beginAs(t, "b", s.DB).Commit())
}

// freezeInDo pauses inside Table.Do until the successor has committed, and then calls next.
func freezeInDo(t *testing.T, d database, next func(tx *sql.Tx) error) {
	marks := d.createFenceTable(t)
	ctx, cancel := context.WithTimeout(bg, 45*time.Second) // less than MySQL's wait for a lock
	defer cancel()
	err := marks.Do(bg, d.DB, lease.Grant{Name: "job", Token: 1}, func(tx *sql.Tx) error {
		must(t, marks.Do(ctx, d.DB, lease.Grant{Name: "job", Token: 2}, func(*sql.Tx) error { return nil }))
		return next(tx)
	})
	if !strings.Contains(fmt.Sprint(err), "silent for 30 s") {
		t.Errorf("the frozen holder has the error %v, want one that names the limit", err)
	}
}

// workInDo keeps a transaction of Table.Do busy for longer than the limit, and then fails it.
func workInDo(t *testing.T, d database) {
	own := errors.New("own failure")
	err := d.createFenceTable(t).Do(bg, d.DB, lease.Grant{Name: "job", Token: 1}, func(tx *sql.Tx) error {
		for range 4 {
			<-time.After(8 * time.Second)
			must(t, errorOf(tx.Exec("SELECT 1")))
		}
		return own
	})
	if err != own {
		t.Errorf("error %v, want only that of the function", err)
	}
}

// Each case waits for the real limit of 30 s, so they all run at once.
func TestStall_BlocksNoSuccessor(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	var cases sync.WaitGroup
	defer cases.Wait()
	run := func(name string, test func(t *testing.T)) { cases.Go(func() { t.Run(name, test) }) }
	openPq := func(t testing.TB) database {
		return open(t, sqlstore.Postgres, "postgres", postgresDSN(t), uniqueTable())
	}
	openOwnPooler := func(t testing.TB) database { // the stalled transactions would fill the shared one
		postgres := servers.Require(t, sharedPostgres)
		pooler := servers.Require(t, func() (*servers.Server, error) { return servers.PgBouncer(postgres, 8) })
		t.Cleanup(func() { must(t, pooler.Close()) })
		return open(t, sqlstore.Postgres, "pgx", pooler.DSN, uniqueTable())
	}
	for name, openDatabase := range map[string]func(testing.TB) database{"pgx": openPostgres, "pq": openPq, "pgbouncer": openOwnPooler} {
		for _, kind := range []string{"Table", "Store"} {
			run(kind+".Check, frozen, "+name, func(t *testing.T) { withEachCheck(t, openDatabase(t))[kind].freeze(t) })
			if name != "pq" {
				run(kind+".Check, killed, "+name, func(t *testing.T) { withEachCheck(t, openDatabase(t))[kind].kill(t) })
			}
		}
	}
	for name, openDatabase := range map[string]func(testing.TB) database{"pgx": openPostgres, "pq": openPq, "mariadb": openMariaDB, "mysql": openMySQL} {
		run("Do, frozen before a write, "+name, func(t *testing.T) {
			freezeInDo(t, openDatabase(t), func(tx *sql.Tx) error { return errorOf(tx.Exec("SELECT 1")) })
		})
		run("Do, frozen before the commit, "+name, func(t *testing.T) {
			freezeInDo(t, openDatabase(t), func(*sql.Tx) error { return nil })
		})
		run("Do, busy, "+name, func(t *testing.T) { workInDo(t, openDatabase(t)) })
	}
	for name, openDatabase := range map[string]func(testing.TB) database{"pgx": openPostgres, "pgbouncer": openOwnPooler, "mariadb": openMariaDB, "mysql": openMySQL} {
		run("AcquireAll, frozen before the commit, "+name, func(t *testing.T) { freezeInAcquireAll(t, openDatabase(t)) })
	}
	run("Do, busy, sqlite", func(t *testing.T) { workInDo(t, openSQLite(t)) })
}

// selectLimits selects the limits for pauses, for reading rows, and for noticing a closed connection.
const selectLimits = `SELECT concat_ws(' ', current_setting('idle_in_transaction_session_timeout'),
  current_setting('tcp_user_timeout'), current_setting('client_connection_check_interval'))`

// The limits that a check adds end with its transaction. tcp_user_timeout needs a connection over TCP.
func TestStall_CheckKeepsTheUsersLimits(t *testing.T) {
	skipIfShort(t)
	host, port, err := net.SplitHostPort(loopback.Addr(t))
	must(t, err)
	t.Setenv("PGPORT", port)
	startPrivateServer(t, func() (*servers.Server, error) {
		return servers.Postgres("fsync=off", "listen_addresses="+host, "port="+port)
	})
	d := open(t, sqlstore.Postgres, "pgx", servers.PostgresAt(host), uniqueTable())
	db := d.newPool(t)
	db.SetMaxOpenConns(1)
	for kind, s := range withEachCheck(t, d) {
		for _, c := range []struct{ idle, tcp, want string }{
			{"0", "0", "30s 30000 1s"}, {"1d", "1d", "30s 30000 1s"}, {"1500ms", "0", "1500ms 30000 1s"}, {"5s", "5s", "5s 5000 1s"},
			{"10min", "0", "10min 600000 1s"}, {"10min", "20min", "10min 1200000 1s"}, {"1h", "0", "1h 3600000 1s"},
		} {
			must(t, errorOf(db.Exec("SET idle_in_transaction_session_timeout = '"+c.idle+"'; SET tcp_user_timeout = '"+c.tcp+"'")))
			var before, during, after string
			must(t, db.QueryRow(selectLimits).Scan(&before))
			tx := s.beginAs(t, "a", db)
			must(t, errors.Join(tx.QueryRow(selectLimits).Scan(&during), tx.Commit(), db.QueryRow(selectLimits).Scan(&after)))
			if during != c.want || after != before {
				t.Errorf("%s: the limits %q became %q and then %q, want %q and then the first ones", kind, before, during, after, c.want)
			}
		}
	}
}

func TestStall_AHardenedRoleGetsTwoTTLs(t *testing.T) {
	_, connect := openHardenedPostgres(t, denyCatalog+denySettings+denyRecovery+denySetConfig+denyPublic+
		"REVOKE EXECUTE ON FUNCTION version() FROM PUBLIC; REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC")
	d := connect(" default_transaction_isolation=serializable intervalstyle=sql_standard")
	d.table += "." + d.table
	marks, s := fence.Table("marks"), d.newStore(t)
	must(t, marks.Migrate(bg, d.DB))
	wantLimit := func(want string, check func(tx *sql.Tx) error) {
		t.Helper()
		tx, got := d.begin(t), ""
		must(t, check(tx))
		must(t, errors.Join(tx.QueryRow("SHOW idle_in_transaction_session_timeout").Scan(&got), tx.Commit()))
		if got != want {
			t.Errorf("the limit is %s, want %s", got, want)
		}
	}
	wantLimit("30s", func(tx *sql.Tx) error { return marks.Check(bg, tx, "job", 1) })
	for ttl, want := range map[time.Duration]string{10 * time.Second: "30s", 20 * time.Second: "40s", 24 * time.Hour: "2d"} {
		g := acquire(t, s, want, "a", ttl)
		wantLimit(want, func(tx *sql.Tx) error { return s.Check(bg, tx, g) })
	}
}
