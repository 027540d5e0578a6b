package sqltest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

var batching = rowdata.WithBatching(bg)

// batchingStore makes every call as package jobs does on PostgreSQL.
type batchingStore struct{ *sqlstore.Store }

func (s batchingStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return s.Store.Acquire(rowdata.WithBatching(ctx), name, owner, ttl)
}

func (s batchingStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	return s.Store.Renew(rowdata.WithBatching(ctx), g, ttl)
}

func (s batchingStore) Release(ctx context.Context, g lease.Grant) error {
	return s.Store.Release(rowdata.WithBatching(ctx), g)
}

func (s batchingStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	return s.Store.Put(rowdata.WithBatching(ctx), g, data)
}

func (s batchingStore) Get(ctx context.Context, name string) (lease.Record, error) {
	return s.Store.Get(rowdata.WithBatching(ctx), name)
}

func TestBatch_Contract(t *testing.T) {
	d := openPostgres(t)
	config := sqlstore.Config{Limits: lease.Limits{MinTTL: 200 * time.Millisecond}}
	another := func(t testing.TB) lease.Store { return batchingStore{d.newStoreOnPool(t, d.newPool(t), config)} }
	suite := contractSuite(d, config)
	suite.Open = another
	suite.Others = func(t testing.TB, _ lease.Store) []lease.Store { return []lease.Store{another(t)} }
	suite.Run(t)
}

// useLease sends every statement that has a batch form, and checks that the lease gets its own results.
func useLease(s *sqlstore.Store, name string) error {
	var last uint64
	for _, data := range []string{"", "\x00\\" + name} {
		g, err := s.Acquire(batching, name, name, time.Hour)
		if err != nil {
			return err
		}
		if err := errors.Join(errorOf(s.Renew(batching, g, time.Hour)), s.Put(batching, g, []byte(data)), s.Release(batching, g)); err != nil {
			return err
		}
		if g.Token <= last {
			return fmt.Errorf("%q: token %d after %d", name, g.Token, last)
		}
		last = g.Token
	}
	done, err := rowdata.For(s).TryUpdate(batching, name, time.Hour, func(data []byte) ([]byte, error) { return append(data, '+'), nil })
	if err != nil {
		return err
	}
	r, err := s.Get(batching, name)
	if err == nil && (!done || r.Held() || r.DataToken <= last || string(r.Data) != "\x00\\"+name+"+") {
		err = fmt.Errorf("%q: done is %v and the record %+v, after token %d", name, done, r, last)
	}
	return err
}

// concurrently calls f for all names at once, and returns their errors.
func concurrently(names []string, f func(name string) error) error {
	errs := make([]error, len(names))
	var all sync.WaitGroup
	for i, name := range names {
		all.Go(func() { errs[i] = f(name) })
	}
	all.Wait()
	return errors.Join(errs...)
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

// addTrigger runs body, in PL/pgSQL, before each write of a row.
func (d database) addTrigger(t testing.TB, body string) {
	d.exec(t, "CREATE FUNCTION "+d.table+"_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN "+body+"; RETURN NEW; END $$")
	d.exec(t, "CREATE TRIGGER t BEFORE INSERT OR UPDATE ON "+d.table+" FOR EACH ROW EXECUTE FUNCTION "+d.table+"_f()")
}

// A batch that the server rejects would go unnoticed, because its calls continue alone. So a trigger notes the statements.
func TestBatch_SharesEveryWriteWithEachDriver(t *testing.T) {
	for name, openDatabase := range map[string]func(testing.TB) database{
		"pgx": openPostgres, "pgbouncer": openPgBouncer,
		"simple protocol": func(t testing.TB) database { return openPostgresWith(t, " default_query_exec_mode=simple_protocol") },
		"pq": func(t testing.TB) database {
			return open(t, sqlstore.Postgres, "postgres", postgresDSN(t), uniqueTable())
		},
		"pq with binary parameters": func(t testing.TB) database {
			return open(t, sqlstore.Postgres, "postgres", postgresDSN(t)+" binary_parameters=yes", uniqueTable())
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := openDatabase(t)
			s := d.newStore(t)
			log := d.table + "_log"
			d.exec(t, "CREATE TABLE "+log+" (tx bigint, kind text)")
			d.addTrigger(t, "INSERT INTO "+log+` VALUES (txid_current(), substring(current_query() FROM '^INSERT|SET\s+(?:token +=.|\w+)\s*\w?'))`)
			names := append(numbered("job/", 100), "NULL", `a"b`, `a\`, "a,b", "{a}", "a b", "'", "é€", "$1")
			must(t, concurrently(names, func(name string) error { return useLease(s, name) }))
			shared := d.queryCount(t, "SELECT count(DISTINCT kind) FROM (SELECT kind FROM "+log+" GROUP BY tx, kind HAVING count(*) > 1) AS x")
			if shared != 6 {
				t.Errorf("%d kinds of write shared a statement, want 6", shared)
			}
		})
	}
}

// G1: of the owners that compete in batches, of the same store and of others, one gets each lease.
func TestBatch_GrantsEachLeaseOnce(t *testing.T) {
	for name, settings := range map[string]string{"read committed": "", "serializable": " default_transaction_isolation=serializable"} {
		t.Run(name, func(t *testing.T) {
			d := openPostgresWith(t, settings)
			stores := []*sqlstore.Store{d.newStore(t), d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{})}
			must(t, concurrently(numbered("job/", 40), func(name string) error {
				for range 2 { // an insert, and an update
					won := make(chan lease.Grant, 4)
					err := concurrently(numbered("", 4), func(owner string) error {
						g, err := stores[owner[0]%2].Acquire(batching, name, owner, time.Hour)
						if err == nil {
							won <- g
						} else if !errors.Is(err, lease.ErrHeld) {
							return err
						}
						return nil
					})
					if err != nil || len(won) != 1 {
						return fmt.Errorf("%s has %d holders: %w", name, len(won), err)
					}
					if err := stores[0].Release(batching, <-won); err != nil {
						return err
					}
				}
				return nil
			}))
		})
	}
}

// Fenced transactions outlast the grants of more leases than the pool has connections. Those leases wait, and no others.
func TestBatch_LockedRowsDelayNoOthers(t *testing.T) {
	forEachPostgresDriver(t, testLockedRowsDelayNoOthers)
}

func testLockedRowsDelayNoOthers(t *testing.T, d database) {
	s := d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{Timeout: time.Hour})
	tx, locked := d.begin(t), numbered("locked/", 40)
	for _, name := range locked {
		g := acquire(t, s, name, "old", time.Hour)
		must(t, s.Check(bg, tx, g))
		must(t, s.Put(batching, g, []byte("the holder does not wait")))
		must(t, s.Release(batching, g))
	}
	var granted atomic.Int64
	waiters := make(chan error)
	go func() {
		waiters <- concurrently(locked, func(name string) error {
			_, err := s.Acquire(batching, name, "new", time.Hour)
			granted.Add(1)
			return err
		})
	}()
	must(t, concurrently(numbered("free/", 100), func(name string) error { return useLease(s, name) }))
	if n := granted.Load(); n > 0 {
		t.Errorf("%d acquires returned during the fenced transaction", n)
	}
	must(t, tx.Commit())
	must(t, <-waiters)
}

// One name is rejected by a trigger, and an open transaction has inserted another.
func TestBatch_BadRowsFailAlone(t *testing.T) { forEachPostgresDriver(t, testBadRowsFailAlone) }

func testBadRowsFailAlone(t *testing.T, d database) {
	s := d.newStoreWithConfig(t, sqlstore.Config{Timeout: time.Hour})
	d.addTrigger(t, "IF NEW.name = 'job/7' THEN RAISE 'not this one'; END IF")
	tx := d.begin(t)
	_, err := tx.Exec("INSERT INTO " + d.table + " VALUES ('job/5', '', 1, 0, 0, 0, NULL, 0)")
	must(t, err)
	names := numbered("job/", 50)
	var ended atomic.Int64
	must(t, concurrently(names, func(name string) error {
		err := useLease(s, name)
		if name == "job/7" {
			if err == nil || !strings.Contains(err.Error(), "not this one") {
				t.Errorf("error %v, want that of the trigger", err)
			}
			err = nil
		}
		if ended.Add(1) == int64(len(names)-1) {
			err = errors.Join(err, tx.Rollback())
		}
		return err
	}))
}

func TestBatch_ReleaseNotifies(t *testing.T) {
	d, w := openWithListeningStore(t, "")
	other := d.newCountingStore(t, listenBy(d.dsn))
	g := acquire(t, other, "job", "a", veryLongTime)
	done := w.startWaiter(bg, veryLongTime)
	w.awaitAcquires(t, 2)
	d.addTrigger(t, "IF NEW.owner = '' AND OLD.owner = 'a' AND current_query() NOT LIKE '%unnest%' THEN RAISE 'not a batch'; END IF")
	must(t, other.Release(batching, g))
	must(t, awaitResult(t, "after a release in a batch", done))
}

// resettingConn closes itself instead of delivering the response to a batch write, while losses are left.
type resettingConn struct {
	net.Conn
	losses *atomic.Int64
	doomed bool
}

func (c *resettingConn) Write(p []byte) (int, error) {
	text := string(p)
	c.doomed = strings.Contains(text, "unnest") && strings.Contains(text, "RETURNING") && c.losses.Add(-1) >= 0
	return c.Conn.Write(p)
}

func (c *resettingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.doomed {
		return 0, errors.Join(errors.New("connection reset"), c.Close())
	}
	return n, err
}

// The server executes every batch write, and no response arrives. Only an update cannot find out that it has succeeded.
func TestBatch_LostResponses(t *testing.T) { forEachPostgresDriver(t, testLostResponses) }

func testLostResponses(t *testing.T, d database) {
	// Each driver then sends a statement and its arguments in one write.
	d.dsn += map[string]string{"pgx": " default_query_exec_mode=exec", "postgres": " binary_parameters=yes"}[d.driver]
	var losses atomic.Int64
	pool := d.newPoolWithDialer(t, func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return &resettingConn{Conn: c, losses: &losses}, err
	})
	s := d.newStoreOnPool(t, pool, sqlstore.Config{})
	losses.Store(1 << 30)
	must(t, concurrently(numbered("job/", 20), func(name string) error {
		err := useLease(s, name)
		if err != nil && (!errors.Is(err, lease.ErrUnknownOutcome) || !strings.HasPrefix(err.Error(), "update data")) {
			return err
		}
		r, err := s.Get(bg, name)
		if err == nil && (r.Held() || string(r.Data) != "\x00\\"+name+"+") {
			err = fmt.Errorf("%s is %+v, want it released and updated once", name, r)
		}
		return err
	}))
	if losses.Load() == 1<<30 {
		t.Error("no response was lost")
	}
}

// Batches hang on connections that have gone silent, as after a failover. Later calls pass them, and Close does not wait.
func TestBatch_PassesSilentConnections(t *testing.T) {
	forEachPostgresDriver(t, func(t *testing.T, d database) {
		var silent atomic.Bool
		pool := d.newPoolWithDialer(t, func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil || silent.Load() {
				return c, err
			}
			context.AfterFunc(t.Context(), func() { c.Close() })
			return silencedConn{c, &silent}, nil
		})
		s := d.newStoreOnPool(t, pool, sqlstore.Config{Timeout: time.Hour})
		first, err := pool.Conn(bg)
		must(t, err)
		must(t, errors.Join(pool.Ping(), first.Close())) // leaves two idle connections
		silent.Store(true)
		var hanging sync.WaitGroup
		for i := range 2 {
			hanging.Go(func() { _, _ = s.Get(batching, "unlucky") })
			eventually(t, "a batch on a silent connection", func() bool { return pool.Stats().InUse > i })
		}
		must(t, concurrently(numbered("job/", 20), func(name string) error { return useLease(s, name) }))
		must(t, s.Close())
		hanging.Wait()
	})
}

// A connect takes 2.2 s, as behind a silent first host, and so does a write, as with a lagging standby. Neither is cut short.
// However long they take, the call joins only one more batch.
func TestBatch_AwaitsASlowServer(t *testing.T) {
	forEachPostgresDriver(t, func(t *testing.T, d database) {
		t.Parallel()
		g := acquire(t, d.newStore(t), "job", "a", time.Hour)
		d.addTrigger(t, "PERFORM pg_sleep(2.2)")
		var dials atomic.Int64
		pool := d.newPoolWithDialer(t, func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			time.Sleep(2200 * time.Millisecond)
			return new(net.Dialer).DialContext(ctx, network, address)
		})
		s, err := sqlstore.Config{Table: d.table, Timeout: time.Hour}.Open(pool, d.dialect)
		must(t, err)
		must(t, s.Put(batching, g, []byte("x")))
		if n := dials.Load(); n > 2 {
			t.Errorf("the call opened %d connections, want at most 2", n)
		}
	})
}
