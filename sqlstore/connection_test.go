package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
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

// newMutePoolerStore returns a Store on a pool of ten, whose connects are slow and whose statements hang.
func newMutePoolerStore(t *testing.T) *Store {
	pool := sql.OpenDB(distantDB{&fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
		<-t.Context().Done()
		return oneRowOf(int64(7))
	}}})
	t.Cleanup(func() { pool.Close() })
	pool.SetMaxOpenConns(10)
	s, _ := Open(pool, Postgres)
	return s
}

// Unlike a wait for a full pool, a connect counts toward minHangTime. The outage must begin before the caller can retry.
func TestConnection_ASlowConnectDoesNotDelayAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMutePoolerStore(t)
		_ = renewWithin(s, "held", minHangTime)
		s.gate.mu.Lock()
		defer s.gate.mu.Unlock()
		if s.gate.outage == nil {
			t.Error("the abandoned call has started no outage")
		}
	})
}

// A pooler accepts connections, but has no server. Each call that used the late connection of another would hang on it.
func TestConnection_LateConnectsLeaveThePoolToRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMutePoolerStore(t)
		_ = renewWithin(s, "first", time.Second)
		for range 100 {
			_ = renewWithin(s, "other", 200*time.Millisecond)
		}
		time.Sleep(time.Second)
		if hanging := s.db.Stats().InUse; hanging != 1 {
			t.Errorf("%d connections hang, want only that of the first call", hanging)
		}
	})
}
