package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/sqlpool"
	"github.com/raftlease/raftlease/internal/base/wait"
)

// timedDriver obeys its context, as pgx does. A connect takes connectTime.
type timedDriver struct{ connectTime, openConnectors atomic.Int64 }

var postgresDriver timedDriver

func init() { sql.Register("postgres", &postgresDriver) }

func (*timedDriver) Open(string) (driver.Conn, error) { panic("not needed") }
func (d *timedDriver) Driver() driver.Driver          { return d }
func (d *timedDriver) Close() error                   { d.openConnectors.Add(-1); return nil }

func (d *timedDriver) OpenConnector(string) (driver.Connector, error) {
	d.openConnectors.Add(1)
	return d, nil
}

func (d *timedDriver) Connect(ctx context.Context) (driver.Conn, error) {
	if !wait.Sleep(ctx, time.Duration(d.connectTime.Load())) {
		return nil, ctx.Err()
	}
	return fakeConn{&fakeDB{reply: func(context.Context, string, []driver.NamedValue) response { return oneRowOf(int64(7)) }}}, nil
}

func connectTimedDriver(t *testing.T, c Config) *Store {
	postgresDriver.connectTime.Store(0)
	s, err := c.Connect(bg, "postgres", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// startBackgroundConnect fills the pool and breaks a connection while a call waits, so that database/sql connects for that call.
func startBackgroundConnect(t *testing.T, s *Store, takes time.Duration) {
	t.Cleanup(occupyConnections(t, s.db, sqlpool.MaxConnections-1))
	broken, err := s.db.Conn(bg)
	if err != nil {
		t.Fatal(err)
	}
	postgresDriver.connectTime.Store(int64(takes))
	time.AfterFunc(time.Millisecond, func() { _ = broken.Raw(func(any) error { return driver.ErrBadConn }) })
	_ = renewWithin(s, "job", time.Second)
}

func TestConnect_CallsResumeAfterAMuteServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := connectTimedDriver(t, Config{})
		startBackgroundConnect(t, s, time.Hour)
		postgresDriver.connectTime.Store(0)
		time.Sleep(DefaultTimeout)
		if err := renewWithin(s, "job", time.Second); err != nil {
			t.Error(err)
		}
	})
}

// Skipping a silent host takes longer than Config.Timeout.
func TestConnect_ABackgroundConnectOutlastsAShortTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := connectTimedDriver(t, Config{Timeout: time.Second})
		startBackgroundConnect(t, s, 2*time.Second)
		time.Sleep(2 * time.Second)
		if err := renewWithin(s, "job", time.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestConnect_CloseClosesTheConnector(t *testing.T) {
	err := connectTimedDriver(t, Config{}).Close()
	if open := postgresDriver.openConnectors.Load(); open != 0 || err != nil {
		t.Errorf("%d connectors are open; error %v", open, err)
	}
}
