package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync"
	"testing"
	"testing/synctest"
	"time"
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
