package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// givingUpDB ends the context of a call during its write, which fails with err. Like pgx, it is no driver.Validator, so
// database/sql closes the connection of the transaction, in a goroutine of its own.
type givingUpDB struct {
	fakeDB
	cancel context.CancelFunc
	err    error
	execs  atomic.Int64
}

type givingUpConn struct {
	fakeConn
	db *givingUpDB
}

func (db *givingUpDB) Connect(context.Context) (driver.Conn, error) {
	return givingUpConn{fakeConn{&fakeDB{reply: func(_ context.Context, text string, _ []driver.NamedValue) response {
		if !strings.Contains(text, "UPDATE") {
			return freeRow(6)
		}
		db.cancel()
		time.Sleep(rand.N(time.Millisecond))
		return response{err: db.err}
	}}}, db}, nil
}

func (c givingUpConn) Begin() (driver.Tx, error) { return c, nil }

func (c givingUpConn) Rollback() error {
	time.Sleep(rand.N(time.Millisecond))
	return nil
}

func (c givingUpConn) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	c.db.execs.Add(1)
	return driver.ResultNoRows, nil
}

// The store wants to get rid of a connection that has failed or is read-only, but a sql.Conn panics if it is used while it closes.
// The race is narrow, so tools/check-drivers runs this test with a database/sql that widens it.
func TestAcquireAll_CancellationDoesNotPanic(t *testing.T) {
	var callers sync.WaitGroup
	for _, failure := range []error{context.Canceled, sqlState("25006")} {
		for range 50 {
			callers.Go(func() {
				ctx, cancel := context.WithCancel(bg)
				db := &givingUpDB{cancel: cancel, err: failure}
				pool := sql.OpenDB(db)
				defer pool.Close()
				s, _ := Open(pool, Postgres)
				defer s.Close()
				if _, err := s.AcquireAll(ctx, []string{"job"}, "a", time.Minute); err == nil || db.execs.Load() > 0 {
					t.Errorf("after %v: error %v and %d further statements, want an error and none", failure, err, db.execs.Load())
				}
			})
		}
	}
	callers.Wait()
}
