package sqltest

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// switchableDialer simulates a DNS name that is pointed at another server: new connections go to the current socket,
// and existing connections stay where they are.
type switchableDialer struct{ socket atomic.Value }

func (n *switchableDialer) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", n.socket.Load().(string))
}

// startPrivateServer starts a server that the test may reconfigure or crash.
func startPrivateServer(t testing.TB, start func() (*servers.Server, error)) *servers.Server {
	t.Helper()
	skipIfShort(t)
	s := servers.Require(t, start)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

// startPrimaryAndStandby starts a PostgreSQL primary that has both tables, and a streaming standby of it.
func startPrimaryAndStandby(t testing.TB) (primary, standby *servers.Server) {
	t.Helper()
	primary = startPrivateServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	d := open(t, sqlstore.Postgres, "pgx", primary.DSN, sqlstore.DefaultTable)
	d.newStore(t)
	d.registry(t)
	standby, err := primary.Backup("standby", true)
	must(t, err)
	must(t, standby.Start())
	t.Cleanup(func() { must(t, standby.Stop()) })
	return primary, standby
}

// checkSwitchover checks that each kind of write reaches the new primary, although all pooled connections lead to a
// read-only server.
func checkSwitchover(t *testing.T, db *sql.DB, d sqlstore.Dialect, name *switchableDialer, readOnly, primary string) {
	s, err := sqlstore.Open(db, d)
	must(t, err)
	name.socket.Store(readOnly)
	if _, err := s.Acquire(bg, "job", "a", time.Minute); !errors.Is(err, lease.ErrUnavailable) || !strings.Contains(err.Error(), "read") {
		t.Errorf("without a primary: error %v, want lease.ErrUnavailable with the server's message", err)
	}
	if got, err := s.Diagnose(bg); !got.ReadOnly || err == nil {
		t.Errorf("without a primary: %+v, error %v, want ReadOnly and an error", got, err)
	}
	var g lease.Grant
	for _, call := range []func() error{
		func() (err error) {
			g, err = s.Acquire(bg, "job", "a", time.Hour)
			return err
		},
		func() error {
			_, err := s.Renew(bg, g, time.Hour)
			return err
		},
		func() error { return s.Put(bg, g, []byte("x")) },
		func() error { return s.Release(bg, g) },
		func() error {
			_, err := s.AcquireAll(bg, []string{"x", "y"}, "a", time.Hour)
			return err
		},
		func() error {
			return sqlstore.Cluster(db, d, "orders").Registry().Swap(bg, cluster.Record{}, cluster.Record{Cluster: "c"})
		},
		func() error {
			_, err := sqlstore.Cluster(db, d, "orders").Registry().Find(bg, cluster.Replica{Node: "a", Server: "1", Address: "a:7400"})
			return err
		},
	} {
		const pooled = 12
		db.SetMaxIdleConns(0)
		db.SetMaxIdleConns(pooled)
		name.socket.Store(readOnly)
		var conns [pooled]*sql.Conn
		for i := range conns {
			conns[i], err = db.Conn(bg)
			must(t, err)
		}
		for _, c := range conns {
			must(t, c.Close())
		}
		name.socket.Store(primary)
		must(t, call())
	}
}

func TestFailover_PostgresSwitchover(t *testing.T) { forEachPostgresDriver(t, testPostgresSwitchover) }

func testPostgresSwitchover(t *testing.T, d database) {
	primary, standby := startPrimaryAndStandby(t)
	var name switchableDialer
	d.dsn = primary.DSN
	db := d.newPoolWithDialer(t, name.dial)
	checkSwitchover(t, db, sqlstore.Postgres, &name, filepath.Join(standby.Dir, postgresSocket), filepath.Join(primary.Dir, postgresSocket))

	t.Run("the documented DSN skips the standby", func(t *testing.T) {
		dsn := servers.PostgresAt(standby.Dir+","+primary.Dir) + " target_session_attrs=read-write connect_timeout=30"
		acquire(t, open(t, sqlstore.Postgres, d.driver, dsn, sqlstore.DefaultTable).newStore(t), "other", "a", time.Minute)
	})
}

func TestFailover_MySQLSwitchover(t *testing.T) {
	var sockets [2]string
	for i := range sockets {
		server := startPrivateServer(t, servers.MariaDB)
		sockets[i] = filepath.Join(server.Dir, "socket")
		d := open(t, sqlstore.MySQL, "mysql", server.DSN, sqlstore.DefaultTable)
		d.newStore(t)
		d.registry(t)
		d.exec(t, "CREATE USER app@localhost") // read_only does not apply to root
		d.exec(t, "GRANT SELECT, INSERT, UPDATE, DELETE ON *.* TO app@localhost")
		if i == 0 {
			d.exec(t, "SET GLOBAL read_only = 1")
		}
	}
	var name switchableDialer
	connect := func(rejectReadOnly bool) *sql.DB {
		config := mysql.NewConfig()
		config.User, config.DBName, config.Net, config.Addr = "app", servers.MariaDBName, "unix", sockets[0]
		config.DialFunc, config.RejectReadOnly = name.dial, rejectReadOnly
		connector, err := mysql.NewConnector(config)
		must(t, err)
		db := sql.OpenDB(connector)
		t.Cleanup(func() { db.Close() })
		return db
	}
	checkSwitchover(t, connect(false), sqlstore.MySQL, &name, sockets[0], sockets[1])

	t.Run("rejectReadOnly", func(t *testing.T) {
		s, err := sqlstore.Open(connect(true), sqlstore.MySQL)
		must(t, err)
		name.socket.Store(sockets[0])
		if _, err := s.Acquire(bg, "other", "a", time.Minute); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("without a primary: error %v, want lease.ErrUnavailable", err)
		}
		name.socket.Store(sockets[1])
		acquire(t, s, "other", "a", time.Minute)
	})
}

// The promoted standby has a's grant, but lacks a's release and b's grant, so it gives a the old token again. The fence
// refuses that token, and its error advises releasing the lease. After that release, a gets a token that the fence
// accepts.
func TestFailover_OwnerRecoversFromALostRelease(t *testing.T) {
	primary, standby := startPrimaryAndStandby(t)
	before := open(t, sqlstore.Postgres, "pgx", primary.DSN, sqlstore.DefaultTable).newStore(t)
	resource := openSQLite(t)
	marks := resource.createFenceTable(t)
	write := func(g lease.Grant) error {
		tx := resource.begin(t)
		return errors.Join(marks.Check(bg, tx, g.Name, g.Token), tx.Commit())
	}
	names := []string{"by hand", "by Run"}
	var grants []lease.Grant
	for _, name := range names {
		grants = append(grants, acquire(t, before, name, "a", time.Hour))
	}
	must(t, primary.AwaitStandby(bg))
	must(t, standby.StopFollowing(bg))
	for _, g := range grants {
		release(t, before, g)
		must(t, write(acquire(t, before, g.Name, "b", time.Hour)))
	}
	must(t, primary.Crash())
	must(t, standby.Promote(bg))
	after := open(t, sqlstore.Postgres, "pgx", standby.DSN, sqlstore.DefaultTable).newStore(t)

	old := acquire(t, after, names[0], "a", time.Hour)
	if err := write(old); !errors.Is(err, fence.ErrStale) || !strings.Contains(err.Error(), "release the lease") {
		t.Fatalf("the old token: error %v, want fence.ErrStale with the advice to release", err)
	}
	release(t, after, old)
	must(t, write(acquire(t, after, names[0], "a", time.Hour)))

	// Run never adopts the old grant: it is a new owner, and waits until that grant has expired.
	job := lease.Job{Name: names[1], Owner: "a", NoWait: true}
	run := func() error {
		return lease.Run(bg, after, job, func(_ context.Context, g lease.Grant) error { return write(g) })
	}
	if err := run(); !errors.Is(err, lease.ErrHeld) {
		t.Errorf("Run while the old grant lasts: error %v, want lease.ErrHeld", err)
	}
	open(t, sqlstore.Postgres, "pgx", standby.DSN, sqlstore.DefaultTable).forceExpiry(t, names[1])
	must(t, run())
}
