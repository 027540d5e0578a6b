package sqlpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// deafDriver has no connector, so its connects have no context. They take an hour.
type deafDriver struct{ closed atomic.Int64 }

type countedConn struct {
	driver.Conn
	closed *atomic.Int64
}

func (c countedConn) Close() error { c.closed.Add(1); return nil }

func (d *deafDriver) Open(string) (driver.Conn, error) {
	time.Sleep(time.Hour)
	return countedConn{closed: &d.closed}, nil
}

func init() { sql.Register("deaf", new(deafDriver)) }

func TestOpenDB_AbandonsOnlyAConnectWithoutADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, err := OpenDB("deaf", "", time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		d, began := db.Driver().(*deafDriver), time.Now()
		d.closed.Store(0)
		if err := db.Ping(); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("without a deadline: error %v after %v", err, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		if err := db.PingContext(ctx); err != nil {
			t.Errorf("with a deadline: %v", err)
		}
		time.Sleep(time.Second)
		if closed := d.closed.Load(); closed != 1 {
			t.Errorf("%d connections were closed, want the late one", closed)
		}
	})
}

// Every connect outlasts the timeout if it must first give up on a silent host.
func TestOpenDB_ALateConnectServesTheNextWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, err := OpenDB("deaf", "", 59*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		defer time.Sleep(time.Hour) // for the second connect
		defer db.Close()
		if first, second := db.Ping(), db.Ping(); first == nil || second != nil {
			t.Errorf("got errors %v and %v, want only the first", first, second)
		}
	})
}
