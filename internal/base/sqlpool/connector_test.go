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
		if err := db.Ping(); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second+driverGrace {
			t.Errorf("without a deadline: error %v after %v", err, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		if err := db.PingContext(ctx); err != nil {
			t.Errorf("with a deadline: %v", err)
		}
		if closed := d.closed.Load(); closed != 1 {
			t.Errorf("%d connections were closed, want the late one", closed)
		}
	})
}
