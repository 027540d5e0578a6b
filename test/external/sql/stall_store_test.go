package sqltest

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// commitHookConn calls beforeCommit before it sends a COMMIT of the store.
type commitHookConn struct {
	net.Conn
	beforeCommit func()
}

func (c commitHookConn) Write(p []byte) (int, error) {
	if bytes.HasSuffix(p, []byte("commit\x00")) || bytes.Contains(p, []byte("COMMIT AND")) {
		c.beforeCommit()
	}
	return c.Conn.Write(p)
}

// newPoolWithCommitHook returns a pool of pgx or go-sql-driver whose connections are commitHookConns.
func (d database) newPoolWithCommitHook(t *testing.T, beforeCommit func()) (db *sql.DB) {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return commitHookConn{c, beforeCommit}, err
	}
	if d.driver == "pgx" {
		config, err := pgx.ParseConfig(d.dsn)
		must(t, err)
		config.DialFunc = dial
		db = stdlib.OpenDB(*config)
	} else {
		config, err := mysql.ParseDSN(d.dsn)
		must(t, err)
		config.DialFunc = dial
		connector, err := mysql.NewConnector(config)
		must(t, err)
		db = sql.OpenDB(connector)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// freezeInAcquireAll holds back the commit of an AcquireAll until a successor has acquired the same leases.
func freezeInAcquireAll(t *testing.T, d database) {
	patient := sqlstore.Config{Timeout: time.Hour} // a frozen process does not close its connection at a deadline
	names, successor := []string{"x", "y"}, d.newStoreWithConfig(t, patient)
	frozen, resumed, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	s := d.newStoreOnPool(t, d.newPoolWithCommitHook(t, sync.OnceFunc(func() { close(frozen); <-resumed })), patient)
	go func() { result <- errorOf(s.AcquireAll(bg, names, "a", time.Hour)) }()
	select {
	case <-frozen:
	case err := <-result:
		t.Fatalf("AcquireAll has returned before its commit: %v", err)
	}
	ctx, cancel := context.WithTimeout(bg, 2*time.Minute)
	defer cancel()
	must(t, errorOf(successor.AcquireAll(ctx, names, "b", time.Hour)))
	resume()
	if <-result == nil {
		t.Error("the frozen caller has the leases too")
	}
}

// idleLimit returns the expression for the time after which the server ends an idle transaction.
func (d database) idleLimit() string {
	if d.dialect.String() == "mysql" {
		return "@@session.wait_timeout"
	}
	return "current_setting('idle_in_transaction_session_timeout')"
}

// newStoreThatRecordsLimits returns a store on a pool of one connection. The column idle of its table has the idleLimit under which
// each row was inserted.
func (d database) newStoreThatRecordsLimits(t *testing.T) *sqlstore.Store {
	d.SetMaxOpenConns(1)
	s := d.newStore(t)
	if d.dialect.String() == "mysql" {
		d.exec(t, "ALTER TABLE "+d.table+" ADD idle text")
		d.exec(t, "CREATE TRIGGER "+d.table+"_idle BEFORE INSERT ON "+d.table+" FOR EACH ROW SET NEW.idle = "+d.idleLimit())
	} else {
		d.exec(t, "ALTER TABLE "+d.table+" ADD idle text DEFAULT "+d.idleLimit())
	}
	return s
}

// checkIdleLimit checks that call inserts the row of name under the limit want, and that the session keeps its own limit.
func (d database) checkIdleLimit(t *testing.T, name, want string, call func() error) {
	t.Helper()
	var before, during, after string
	must(t, d.QueryRow("SELECT "+d.idleLimit()).Scan(&before))
	must(t, call())
	must(t, d.QueryRow("SELECT idle, "+d.idleLimit()+" FROM "+d.table+" WHERE name = '"+name+"'").Scan(&during, &after))
	if during != want || after != before {
		t.Errorf("%s: the limit %s became %s and then %s, want %s and then the first one", name, before, during, after, want)
	}
}

func TestStall_TheStoresTransactionsHaveALimit(t *testing.T) {
	postgres := map[string]string{"0": "30s", "'1d'": "30s", "'10min'": "30s", "'20500ms'": "20500ms"}
	mySQL := map[string]string{"1234": "30", "20": "20"}
	check := func(t *testing.T, d database, set, usual string, limits map[string]string) {
		s := d.newStoreThatRecordsLimits(t)
		backup := sqlstore.Contents{NextToken: 2, Records: []lease.Record{{Name: "imported", Data: []byte("x"), DataToken: 1}}}
		d.checkIdleLimit(t, "imported", usual, func() error { return s.Import(bg, backup, time.Millisecond) })
		d.checkIdleLimit(t, "default", usual, func() error { return errorOf(s.AcquireAll(bg, []string{"default"}, "a", time.Hour)) })
		for own, want := range limits {
			d.exec(t, set+own)
			name := uniqueTable()
			d.checkIdleLimit(t, name, want, func() error { return errorOf(s.AcquireAll(bg, []string{name}, "a", time.Hour)) })
		}
	}
	const setPostgres = "SET idle_in_transaction_session_timeout = "
	t.Run("pgx", func(t *testing.T) { check(t, openPostgres(t), setPostgres, "30s", postgres) })
	t.Run("pq", func(t *testing.T) {
		check(t, open(t, sqlstore.Postgres, "postgres", postgresDSN(t), uniqueTable()), setPostgres, "30s", postgres)
	})
	t.Run("pgbouncer", func(t *testing.T) { check(t, openPgBouncer(t), "", "30s", nil) })
	t.Run("a hardened role", func(t *testing.T) {
		_, connect := openHardenedPostgres(t, denyCatalog+denySettings+denyRecovery+denySetConfig+denyPublic)
		d := connect("")
		d.table += "." + d.table
		check(t, d, setPostgres, "30s", map[string]string{"'1d'": "30s", "'10min'": "10min", "'20s'": "20s"})
	})
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) { check(t, d, "SET wait_timeout = ", "30", mySQL) })
}

// Without autocommit, every write is a transaction.
func TestStall_MySQLWithoutAutocommitHasALimit(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		s := d.newStoreThatRecordsLimits(t)
		d.exec(t, "SET autocommit = 0")
		d.checkIdleLimit(t, "job", "30", func() error { return errorOf(s.Acquire(bg, "job", "a", time.Hour)) })
	})
}

// The service shares the pool, so a connection must never return to it with the store's limit.
func TestStall_MySQLKeepsItsLimitAfterAFailure(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		d.dsn += "&wait_timeout=1234"
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		db := d.newPoolWithCommitHook(t, cancel)
		db.SetMaxOpenConns(1)
		s := d.newStoreOnPool(t, db, sqlstore.Config{})
		wantOwnLimit := func(after string) {
			var seconds int
			must(t, db.QueryRow("SELECT "+d.idleLimit()).Scan(&seconds))
			if seconds != 1234 {
				t.Errorf("after %s, the limit is %d s, want 1234 s", after, seconds)
			}
		}
		_, _ = s.AcquireAll(ctx, []string{"canceled"}, "a", time.Hour) // the commit races with the cancellation
		if ctx.Err() == nil {
			t.Fatal("AcquireAll has not reached its commit")
		}
		wantOwnLimit("a cancellation")

		d.exec(t, "CREATE TRIGGER "+d.table+"_refuse BEFORE INSERT ON "+d.table+" FOR EACH ROW SIGNAL SQLSTATE '45000'")
		if _, err := s.AcquireAll(bg, []string{"refused"}, "a", time.Hour); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("error %v, want lease.ErrUnavailable", err)
		}
		wantOwnLimit("an error")
	})
}

// The store has sent no write if it cannot set the limit. It then finds the way that needs no set_config.
func TestStall_AFailureToSetTheLimitIsNotExecuted(t *testing.T) {
	admin, connect := openHardenedPostgres(t, "")
	d := connect("")
	d.table += "." + d.table
	s := d.newStoreThatRecordsLimits(t)
	admin.exec(t, denySetConfig)
	acquireAll := func() error { return errorOf(s.AcquireAll(bg, []string{"job"}, "a", time.Hour)) }
	if err := acquireAll(); !errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrUnknownOutcome) {
		t.Errorf("error %v, want only lease.ErrUnavailable", err)
	}
	d.checkIdleLimit(t, "job", "30s", acquireAll)
}
