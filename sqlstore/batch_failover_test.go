package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/sqlpool"
	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/lease"
)

// degradingDB is a database in which every lease is free and every write succeeds. From faultAt on, it takes the given times.
type degradingDB struct {
	fakeDB
	faultAt      time.Time
	connect      time.Duration
	onOld, onNew time.Duration // of a statement, on a connection from before and after faultAt
	pool         *sql.DB       // set by newStore
}

func (db *degradingDB) Connect(ctx context.Context) (driver.Conn, error) {
	slow := db.onOld
	if time.Now().After(db.faultAt) {
		slow = db.onNew
		wait.Sleep(ctx, db.connect)
	}
	return fakeConn{&fakeDB{reply: func(ctx context.Context, text string, args []driver.NamedValue) response {
		took := 2 * time.Millisecond
		if time.Now().After(db.faultAt) {
			took += slow
		}
		return respondAfter(took, acceptStatement(text, args))(ctx)
	}}}, ctx.Err()
}

func acceptStatement(text string, args []driver.NamedValue) (r response) {
	row := []driver.Value{int64(7)}
	if !strings.Contains(text, "unnest") {
		return oneRowOf(row...)
	}
	if strings.HasPrefix(text, "SELECT w_name") {
		row = append(freeRow(6).rows[0], int64(6), []byte("x"))
	}
	for name := range strings.SplitSeq(args[0].Value.(string), ",") {
		r.rows = append(r.rows, append([]driver.Value{strings.Trim(name, `{}"`)}, row...))
	}
	return r
}

// newStore returns the view that cron jobs have of a Store, whose pool has all its idle connections open.
func (db *degradingDB) newStore(t *testing.T, size, idle int) jobstore.Store {
	pool := sql.OpenDB(db)
	db.pool = pool
	t.Cleanup(func() { pool.Close() })
	pool.SetMaxOpenConns(size)
	pool.SetMaxIdleConns(idle)
	occupyConnections(t, pool, idle)()
	s, err := Open(pool, Postgres)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	s.table.verified.Store(true)
	return jobstore.Batching(s)
}

func occupyConnections(t *testing.T, pool *sql.DB, n int) (release func()) {
	var connections []*sql.Conn
	for range n {
		c, err := pool.Conn(bg)
		if err != nil {
			t.Fatal(err)
		}
		connections = append(connections, c)
	}
	return func() {
		for _, c := range connections {
			c.Close()
		}
	}
}

// A checkpoint acquires the companion lease. A connect takes 2 s if the first host of the DSN is silent.
func TestBatch_SilentFailoverFailsNoCheckpoint(t *testing.T) {
	for _, connect := range []time.Duration{600 * time.Millisecond, 2100 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			db := &degradingDB{faultAt: time.Now(), connect: connect, onOld: time.Hour}
			store := db.newStore(t, sqlpool.MaxConnections, 1)
			time.Sleep(time.Second)
			err := jobstore.WithLease(bg, store, "job/.job", lease.DefaultTTL, func(ctx context.Context, g lease.Grant) error {
				return store.Put(ctx, g, []byte("x"))
			})
			if err != nil {
				t.Errorf("a connect takes %v: %v", connect, err)
			}
		})
	}
}

// holdLeases starts runs at even intervals within spread, and lets each hold its lease for two TTLs. It returns how many
// have kept it.
func holdLeases(store jobstore.Store, count int, spread time.Duration) int {
	var kept atomic.Int64
	var runs sync.WaitGroup
	for i := range count {
		runs.Go(func() {
			job := lease.Job{Name: fmt.Sprint("job", i), NoWait: true, Logger: slog.New(slog.DiscardHandler)}
			_ = lease.Run(bg, store, job, func(ctx context.Context, _ lease.Grant) error {
				if wait.Sleep(ctx, 2*lease.DefaultTTL) {
					kept.Add(1)
				}
				return nil
			})
		})
		time.Sleep(spread / time.Duration(count))
	}
	runs.Wait()
	return int(kept.Load())
}

// A silent failover needs single renewals, which use up the dead connections. Slow commits need shared ones.
func TestBatch_RunsKeepTheirLeases(t *testing.T) {
	for _, c := range []struct {
		runs, size, idle int
		mayLose          int
		onOld, onNew     time.Duration
	}{
		{30, 100, 10, 0, time.Hour, 0},
		{30, 100, 25, 0, time.Hour, 0},
		{30, 25, 25, 0, time.Hour, 0},
		{30, 8, 8, 0, time.Hour, 0},
		{8, 25, 25, 2, time.Hour, 0}, // so few runs need all their attempts to use up the dead connections
		{100, sqlpool.MaxConnections, sqlpool.QuietConnections, 0, 4 * time.Second, 4 * time.Second},
		{100, 25, 25, 0, 4 * time.Second, 4 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := &degradingDB{faultAt: time.Now().Add(time.Second), onOld: c.onOld, onNew: c.onNew}
			if kept := holdLeases(db.newStore(t, c.size, c.idle), c.runs, 0); kept < c.runs-c.mayLose {
				t.Errorf("%+v: only %d runs kept their leases", c, kept)
			}
		})
	}
}

// Renewals that are due together leave connections for the batches. Those of runs that started apart can fill the pool,
// because the earlier ones look as if they hung on dead connections. That must cost no lease.
func TestBatch_SlowCommitsLeaveConnections(t *testing.T) {
	const runs, size, commit = 100, 25, 2500 * time.Millisecond
	for _, spread := range []time.Duration{0, time.Second, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			db := &degradingDB{faultAt: time.Now().Add(spread + time.Second), onOld: commit, onNew: commit}
			store := db.newStore(t, size, size)
			waits := make(chan int64, 1)
			time.AfterFunc(lease.DefaultTTL/2, func() { waits <- db.pool.Stats().WaitCount }) // after the first renewals
			if kept := holdLeases(store, runs, spread); kept < runs {
				t.Errorf("started within %v: only %d runs kept their leases", spread, kept)
			}
			if got := <-waits; spread == 0 && got > 0 {
				t.Errorf("%d calls found the pool full", got)
			}
		})
	}
}
