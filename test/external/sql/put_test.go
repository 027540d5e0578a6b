package sqltest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// watchedConnector counts queries, and adds a delay before and after each.
type watchedConnector struct {
	driver.Connector
	delay   time.Duration
	queries *atomic.Int64
}

type watchedConn struct {
	driver.Conn
	watchedConnector
}

func (w watchedConnector) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := w.Connector.Connect(ctx)
	return watchedConn{c, w}, err
}

func (c watchedConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	c.queries.Add(1)
	time.Sleep(c.delay)
	defer time.Sleep(c.delay)
	return c.Conn.(driver.QueryerContext).QueryContext(ctx, text, args)
}

func (d database) watched(t *testing.T, delay time.Duration) (database, *atomic.Int64) {
	queries := new(atomic.Int64)
	d.DB = sql.OpenDB(watchedConnector{dsnConnector{d.DB.Driver(), d.dsn}, delay, queries})
	t.Cleanup(func() { d.DB.Close() })
	return d, queries
}

// G6: a put that the network has delayed undoes no later one, whatever happens to the column updated in between.
func TestPut_ALateOneHasNoEffect(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		direct := d.newStore(t)
		connector := &delayingConnector{Connector: dsnConnector{d.DB.Driver(), d.dsn}}
		db := sql.OpenDB(connector)
		t.Cleanup(func() { db.Close() })
		s := d.newStoreOnPool(t, db, sqlstore.Config{})
		for _, name := range []string{"first", "second"} {
			g := acquire(t, s, name, "a", time.Minute)
			connector.delayNext()
			if err := s.Put(bg, g, []byte("old")); !errors.Is(err, lease.ErrUnknownOutcome) {
				t.Fatalf("put: error %v, want lease.ErrUnknownOutcome", err)
			}
			must(t, s.Put(bg, g, []byte("new")))
			_, err := direct.Renew(bg, g, time.Minute)
			must(t, err)
			acquire(t, direct, name, "a", time.Minute)
			must(t, direct.Put(bg, g, []byte("newer")))
			connector.executeDelayed(t, d.DB)
			if r, err := direct.Get(bg, name); err != nil || string(r.Data) != "newer" {
				t.Errorf("data %q, error %v", r.Data, err)
			}
		}
	})
}

func TestPut_OrderCostsNothing(t *testing.T) {
	t.Run("one statement, also from 16 goroutines", func(t *testing.T) {
		d, queries := openPostgres(t).watched(t, 0)
		s := d.newStoreWithConfig(t, sqlstore.Config{Retention: sqlstore.KeepAllRows})
		g := acquire(t, s, "consumer", "a", time.Minute)
		queries.Store(0)
		var all sync.WaitGroup
		for range 16 {
			all.Go(func() {
				for i := range int64(10) {
					if err := s.Put(bg, g, []byte(formatInt(i))); err != nil {
						t.Error(err)
					}
				}
			})
		}
		if all.Wait(); queries.Load() != 160 {
			t.Errorf("160 puts took %d statements", queries.Load())
		}
	})
	t.Run("a distant database and frequent renewals", func(t *testing.T) {
		near := openPostgres(t)
		renewer := near.newStore(t)
		far, _ := near.watched(t, 150*time.Millisecond)
		s, g := far.newStore(t), acquire(t, renewer, "consumer", "a", time.Minute)
		ctx, cancel := context.WithTimeout(bg, 5*time.Second)
		var renewing sync.WaitGroup
		defer renewing.Wait()
		defer cancel()
		renewing.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
				_, _ = renewer.Renew(ctx, g, time.Minute)
			}
		})
		must(t, s.Put(ctx, g, []byte("x")))
	})
	// MySQL does not count a row that keeps its values.
	forEachDatabaseIn(t, []string{"sqlite", "postgres", "mariadb", "mysql"}, func(t *testing.T, d database) {
		s := d.newStore(t)
		g := acquire(t, s, "consumer", "a", time.Hour)
		d.exec(t, "UPDATE "+d.table+" SET updated = updated + 600000") // the clock was set back
		_, err := s.Renew(bg, g, time.Minute)
		must(t, err)
		for range 2 {
			must(t, s.Put(bg, g, []byte("the same")))
		}
	})
}
