package sqltest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// delayed is the way to a database on which a statement can be delayed: its
// caller is told that the connection broke, and it is carried out later.
type delayed struct {
	driver.Connector

	mu    sync.Mutex
	delay bool // the next statement that changes a lease
	text  string
	args  []any
}

// Connect implements driver.Connector.
func (d *delayed) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := d.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &delayedConn{Conn: c, way: d}, nil
}

type delayedConn struct {
	driver.Conn
	way *delayed
}

// QueryContext implements driver.QueryerContext.
func (c *delayedConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if c.way.takes(text, args) {
		return nil, io.ErrUnexpectedEOF
	}
	if in, ok := c.Conn.(driver.QueryerContext); ok {
		return in.QueryContext(ctx, text, args)
	}
	return nil, driver.ErrSkip // it is prepared
}

// ExecContext implements driver.ExecerContext.
func (c *delayedConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if c.way.takes(text, args) {
		return nil, io.ErrUnexpectedEOF
	}
	if in, ok := c.Conn.(driver.ExecerContext); ok {
		return in.ExecContext(ctx, text, args)
	}
	return nil, driver.ErrSkip
}

func (d *delayed) takes(text string, args []driver.NamedValue) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.delay || !strings.Contains(text, "UPDATE") && !strings.Contains(text, "INSERT") || !strings.Contains(text, "expires") {
		return false
	}
	d.delay = false
	d.text, d.args = text, nil
	for _, a := range args {
		d.args = append(d.args, a.Value)
	}
	return true
}

// delays arranges that the next change of a lease is delayed.
func (d *delayed) delays() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = true
}

// arrives carries the delayed statement out.
func (d *delayed) arrives(t testing.TB, db *sql.DB) {
	t.Helper()
	if d.text == "" {
		t.Fatal("no statement was delayed")
	}
	if _, err := db.ExecContext(bg, d.text, d.args...); err != nil && !strings.Contains(strings.ToLower(err.Error()), "duplicate") {
		t.Fatalf("the delayed statement: %v", err)
	}
}

// Cases 8 and 12, G6: a statement whose caller gave up arrives at last, after
// others had the name. It must do nothing.
func TestStore_LateStatement(t *testing.T) {
	onEach(t, func(t *testing.T, d database) {
		good := d.store(t)
		way := &delayed{Connector: dsnConnector{d.DB.Driver(), d.dsn}}
		db := sql.OpenDB(way)
		t.Cleanup(func() { db.Close() })
		bad := d.on(t, db, sqlstore.Config{})

		lateAcquire := func(t *testing.T, name string) {
			way.delays()
			if _, err := bad.Acquire(bg, name, "a", time.Hour); !errors.Is(err, lease.ErrUnknownOutcome) {
				t.Fatalf("acquire: error %v, want lease.ErrUnknownOutcome", err)
			}
		}
		free := func(t *testing.T, name string) {
			t.Helper()
			if r, err := good.Get(bg, name); !errors.Is(err, lease.ErrNotFound) {
				t.Errorf("%+v, error %v, want a free name", r, err)
			}
		}
		t.Run("the first acquire of a name", func(t *testing.T) {
			lateAcquire(t, "new")
			release(t, good, acquire(t, good, "new", "a", time.Minute))
			way.arrives(t, d.DB)
			free(t, "new")
		})
		t.Run("an acquire", func(t *testing.T) {
			release(t, good, acquire(t, good, "used", "b", time.Minute))
			lateAcquire(t, "used")
			release(t, good, acquire(t, good, "used", "a", time.Minute))
			way.arrives(t, d.DB)
			free(t, "used")
		})
		t.Run("an acquire of a record that was deleted and made anew", func(t *testing.T) {
			lateAcquire(t, "anew")
			first := &delayed{text: way.text, args: way.args}
			g := acquire(t, good, "anew", "b", time.Minute)
			release(t, good, g)
			d.do(t, "DELETE FROM "+d.table+" WHERE name = 'anew'")
			lateAcquire(t, "anew")
			first.arrives(t, d.DB)
			r, err := good.Get(bg, "anew")
			if err != nil && !errors.Is(err, lease.ErrNotFound) {
				t.Fatal(err)
			}
			if err == nil && r.Token <= g.Token {
				t.Errorf("token %d was granted after %d (G2)", r.Token, g.Token)
			}
		})
		t.Run("a renewal", func(t *testing.T) {
			g := acquire(t, good, "renewed", "a", time.Minute)
			way.delays()
			if _, err := bad.Renew(bg, g, time.Hour); !errors.Is(err, lease.ErrUnknownOutcome) {
				t.Fatalf("renew: error %v, want lease.ErrUnknownOutcome", err)
			}
			release(t, good, g)
			way.arrives(t, d.DB)
			free(t, "renewed")
		})
		t.Run("a release", func(t *testing.T) {
			g := acquire(t, good, "released", "a", time.Minute)
			way.delays()
			if err := bad.Release(bg, g); !errors.Is(err, lease.ErrUnknownOutcome) {
				t.Fatalf("release: error %v, want lease.ErrUnknownOutcome", err)
			}
			release(t, good, g)
			next := acquire(t, good, "released", "a", time.Minute)
			way.arrives(t, d.DB)
			if r, err := good.Get(bg, "released"); err != nil || r.Token != next.Token {
				t.Errorf("%+v, error %v, want the grant with token %d", r, err, next.Token)
			}
		})
	})
}

// dsnConnector is driver.Connector for a driver that is asked by name.
type dsnConnector struct {
	from driver.Driver
	dsn  string
}

// Connect implements driver.Connector.
func (c dsnConnector) Connect(context.Context) (driver.Conn, error) { return c.from.Open(c.dsn) }

// Driver implements driver.Connector.
func (c dsnConnector) Driver() driver.Driver { return c.from }
