package sqltest

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// silencer opens connections that drop all writes once the generation in which they were opened has ended.
type silencer struct {
	t      *testing.T
	silent atomic.Pointer[atomic.Bool]
}

func newSilencer(t *testing.T) *silencer {
	s := &silencer{t: t}
	s.silent.Store(new(atomic.Bool))
	return s
}

func (s *silencer) failOver() { s.silent.Swap(new(atomic.Bool)).Store(true) }

func (s *silencer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(s.t.Context(), func() { c.Close() }) // as when TCP gives up
	return silencedConn{c, s.silent.Load()}, nil
}

// checkKeepsDeadline checks that a renewal returns although the database does not respond before the end of the test.
func checkKeepsDeadline(t *testing.T, s *sqlstore.Store) {
	t.Helper()
	ctx, cancel := context.WithTimeout(bg, 200*time.Millisecond)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- errorOf(s.Renew(ctx, lease.Grant{Name: "job", Owner: "a", Token: 1}, time.Minute)) }()
	select {
	case err := <-done:
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v, want that of the deadline", err)
		}
	case <-time.After(waitTimeout):
		t.Fatal("the renewal ignores its deadline")
	}
}

// All connections of the pool go silent, and new ones work.
func TestDeadline_LoopResumesAfterASilentFailover(t *testing.T) {
	forEachPostgresDriver(t, func(t *testing.T, d database) {
		network := newSilencer(t)
		s := d.newStoreOnPool(t, d.newPoolWithDialer(t, network.dial), sqlstore.Config{Timeout: time.Second})
		defer s.Close()
		ctx, stop := context.WithTimeout(bg, waitTimeout)
		defer stop()
		var failOver sync.Once
		var resumed atomic.Bool
		r := jobs.New(s, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
			failOver.Do(network.failOver)
			for ctx.Err() == nil && !resumed.Load() {
				resumed.Store(run.Checkpoint(ctx, []byte("x")) == nil)
			}
			stop()
			return nil
		})
		must(t, r.Run(ctx))
		if !resumed.Load() {
			t.Error("no checkpoint has succeeded")
		}
	})
}

func TestDeadline_SilentPostgres(t *testing.T) {
	forEachPostgresDriver(t, func(t *testing.T, d database) {
		network := newSilencer(t)
		s := d.newStoreOnPool(t, d.newPoolWithDialer(t, network.dial), sqlstore.Config{})
		network.failOver()
		checkKeepsDeadline(t, s)
	})
}

func TestDeadline_SilentMariaDB(t *testing.T) {
	d, network := openMariaDB(t), newSilencer(t)
	config, err := mysql.ParseDSN(d.dsn)
	must(t, err)
	config.DialFunc = network.dial
	connector, err := mysql.NewConnector(config)
	must(t, err)
	db := sql.OpenDB(connector)
	defer db.Close()
	s := d.newStoreOnPool(t, db, sqlstore.Config{})
	network.failOver()
	checkKeepsDeadline(t, s)
}

// Another program is writing for longer than the test waits.
func TestDeadline_LockedSQLite(t *testing.T) {
	for driver, settings := range map[string]string{
		"sqlite": "?_pragma=busy_timeout(120000)&_pragma=journal_mode(wal)", "sqlite3": "?_busy_timeout=120000&_journal_mode=WAL",
	} {
		t.Run(driver, func(t *testing.T) {
			d := open(t, sqlstore.SQLite, driver, filepath.Join(t.TempDir(), "leases.db")+settings, sqlstore.DefaultTable)
			s := d.newStore(t)
			acquire(t, s, "other", "a", time.Minute)
			lock := d.lockRow(t, "other")
			checkKeepsDeadline(t, s)
			must(t, lock.Rollback())
			eventually(t, "the return of the driver", func() bool { return d.Stats().InUse == 0 })
		})
	}
}

// A stand-in for SQL Server gives the first responses of a login, and is silent afterwards.
func TestDeadline_SilentSQLServer(t *testing.T) {
	prelogin := []byte{1, 0, 6, 0, 1, 0xff, 2} // no encryption
	loggedIn := append([]byte{0xad, 10, 0, 1, 0x74, 0, 0, 4, 0, 16, 0, 0, 0, 0xfd}, make([]byte, 12)...)
	for name, responses := range map[string][][]byte{"before the login": nil, "after the login": {prelogin, loggedIn}} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			must(t, err)
			defer listener.Close()
			go func() {
				c, err := listener.Accept()
				if err != nil {
					return
				}
				context.AfterFunc(t.Context(), func() { c.Close() })
				for _, response := range responses {
					header := make([]byte, 8)
					_, _ = io.ReadFull(c, header)
					_, _ = io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint16(header[2:]))-8)
					_, _ = c.Write(append([]byte{4, 1, 0, byte(8 + len(response)), 0, 0, 1, 0}, response...))
				}
			}()
			dsn := "sqlserver://app:none@" + listener.Addr().String() + "?encrypt=disable"
			checkKeepsDeadline(t, open(t, sqlstore.SQLServer, "sqlserver", dsn, sqlstore.DefaultTable).unmigratedStore(t))
		})
	}
}
