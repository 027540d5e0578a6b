package sqlpool

import (
	"context"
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

// newMutePoolerPool returns a Pool of ten, whose connects are slow and whose statements hang.
func newMutePoolerPool(t *testing.T) *Pool {
	p := newPool(t, distantDB{&fakeDB{reply: func(context.Context, string) error {
		<-t.Context().Done()
		return nil
	}}}, Config{})
	p.db.SetMaxOpenConns(10)
	return p
}

// Unlike a wait for a full pool, a connect counts toward minHangTime. The outage must begin before the caller can retry.
func TestPool_ASlowConnectDoesNotDelayAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newMutePoolerPool(t)
		_ = writeWithin(p, "held", minHangTime)
		p.gate.mu.Lock()
		defer p.gate.mu.Unlock()
		if p.gate.outage == nil {
			t.Error("the abandoned call has started no outage")
		}
	})
}

// A pooler accepts connections, but has no server. Each call that used the late connection of another would hang on it.
func TestPool_LateConnectsLeaveThePoolToUrgentCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newMutePoolerPool(t)
		_ = writeWithin(p, "first", time.Second)
		for range 100 {
			_ = writeWithin(p, "other", 200*time.Millisecond)
		}
		time.Sleep(time.Second)
		if hanging := p.db.Stats().InUse; hanging != 1 {
			t.Errorf("%d connections hang, want only that of the first call", hanging)
		}
	})
}
