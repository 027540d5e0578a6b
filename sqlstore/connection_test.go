package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// distantDB is a database to which a connect takes 400 ms.
type distantDB struct{ driver.Connector }

func (db distantDB) Connect(ctx context.Context) (driver.Conn, error) {
	time.Sleep(400 * time.Millisecond)
	return db.Connector.Connect(ctx)
}

// Unlike a wait for a full pool, a connect counts toward minHangTime. The outage must begin before the caller can retry.
func TestConnection_ASlowConnectDoesNotDelayAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := sql.OpenDB(distantDB{&fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
			<-t.Context().Done()
			return oneRowOf(int64(7))
		}}})
		defer pool.Close()
		pool.SetMaxOpenConns(10)
		s, _ := Open(pool, Postgres)
		_ = renewWithin(s, "held", minHangTime)
		s.gate.mu.Lock()
		defer s.gate.mu.Unlock()
		if s.gate.outage == nil {
			t.Error("the abandoned call has started no outage")
		}
	})
}

// No caller has the time for a connect, so one must use the connection that an earlier one has left behind.
func TestConnection_ALateConnectEndsAFailover(t *testing.T) {
	for _, callers := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			db := &silentDB{t: t}
			pool := sql.OpenDB(distantDB{db})
			defer pool.Close()
			pool.SetMaxOpenConns(10)
			occupyConnections(t, pool, 2)()
			s, _ := Open(pool, Postgres)
			db.generation.Add(1)
			_ = renewWithin(s, "first", time.Second)

			var retries sync.WaitGroup
			for range callers {
				retries.Go(func() {
					for began := time.Now(); renewWithin(s, "held", 200*time.Millisecond) != nil; {
						if time.Since(began) > 2*time.Second {
							t.Errorf("one of %d callers still fails after 2 s", callers)
							return
						}
					}
				})
			}
			retries.Wait()
			time.Sleep(time.Second)
		})
	}
}

// A pooler accepts connections, but has no server. Each call that used a late connection would hang on it.
func TestConnection_ALateConnectTakesNoConnectionFromRenewals(t *testing.T) {
	for _, c := range []struct {
		size, wantHanging int
		renewed           bool
	}{{10, 1, true}, {4, 1, false}, {7, 2, false}} {
		synctest.Test(t, func(t *testing.T) {
			var mute atomic.Bool
			pool := sql.OpenDB(distantDB{&fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
				if mute.Load() {
					<-t.Context().Done()
				}
				return oneRowOf(int64(7))
			}}})
			defer pool.Close()
			pool.SetMaxOpenConns(c.size)
			s, _ := Open(pool, Postgres)
			if c.renewed {
				if _, err := s.Renew(bg, lease.NewAnchor().Grant("held", "a", 7, time.Hour, 0), time.Hour); err != nil {
					t.Fatal(err)
				}
			}
			mute.Store(true)
			_ = renewWithin(s, "first", time.Second)
			for range 100 {
				_ = renewWithin(s, "other", 200*time.Millisecond)
			}
			time.Sleep(time.Second)
			if hanging := pool.Stats().InUse; hanging != c.wantHanging {
				t.Errorf("%+v: %d connections hang", c, hanging)
			}
		})
	}
}
