package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/lease"
)

// stallingDB is a database whose driver ignores its context in the step that is named at.
type stallingDB struct {
	fakeDB
	at      string
	cancel  func() // ends the context of the call
	resume  chan struct{}
	args    []driver.NamedValue // of all statements
	written []string            // the data of the writes, as the driver read it after the stall
}

func (db *stallingDB) stall(step string) {
	if step == db.at {
		db.cancel()
		<-db.resume
	}
}

func (db *stallingDB) Connect(context.Context) (driver.Conn, error) {
	db.stall("connect")
	return stallingConn{fakeConn{&fakeDB{reply: db.respond}}, db}, nil
}

func (db *stallingDB) respond(_ context.Context, text string, args []driver.NamedValue) response {
	db.args = append(db.args, args...)
	if !strings.Contains(text, "UPDATE") {
		db.stall("read")
		return freeRow(6)
	}
	db.stall("write")
	for _, arg := range args {
		if data, ok := arg.Value.([]byte); ok {
			db.written = append(db.written, string(data))
		}
	}
	return oneRowOf(int64(7))
}

type stallingConn struct {
	fakeConn
	db *stallingDB
}

func (c stallingConn) Begin() (driver.Tx, error) { c.db.stall("begin"); return c, nil }
func (c stallingConn) Commit() error             { c.db.stall("commit"); return nil }
func (c stallingConn) Rollback() error           { c.db.stall("rollback"); return nil }

// G6: a write that stays in the driver may still be executed, and the error says so. Its connection returns to the pool later.
// The time is real, because a virtual clock stands still while database/sql waits for the lock of a transaction.
func TestStore_CallsKeepTheirDeadlines(t *testing.T) {
	acquire := func(ctx context.Context, s *Store) error { return errorOf(s.Acquire(ctx, "job", "a", time.Minute)) }
	acquireAll := func(ctx context.Context, s *Store) error {
		return errorOf(s.AcquireAll(ctx, []string{"job"}, "a", time.Minute))
	}
	release := func(ctx context.Context, s *Store) error { return s.Release(ctx, grantA) }
	put := func(ctx context.Context, s *Store) error {
		data := []byte("sent")
		defer copy(data, "late")
		return s.Put(ctx, grantA, data)
	}
	check := func(ctx context.Context, s *Store) error {
		tx, err := s.db.Begin()
		if err != nil {
			return err
		}
		defer func() { go tx.Rollback() }() // waits for the driver
		return s.Check(ctx, tx, grantA)
	}
	for _, d := range []Dialect{SQLite, SQLServer} {
		for _, c := range []struct {
			at   string
			call func(context.Context, *Store) error
			want error
		}{
			{"connect", release, lease.ErrUnavailable},
			{"read", acquire, lease.ErrUnavailable},
			{"write", acquire, lease.ErrUnknownOutcome},
			{"write", release, lease.ErrUnknownOutcome},
			{"write", put, lease.ErrUnknownOutcome},
			{"write", check, lease.ErrUnavailable},
			{"begin", acquireAll, lease.ErrUnavailable},
			{"write", acquireAll, lease.ErrUnknownOutcome},
			{"commit", acquireAll, lease.ErrUnknownOutcome},
			{"rollback", func(ctx context.Context, s *Store) error { return s.tryInsert(ctx) }, nil},
		} {
			t.Run(d.name+" "+c.at, func(t *testing.T) {
				t.Parallel()
				ctx, cancel := context.WithCancel(bg)
				defer cancel()
				db := &stallingDB{at: c.at, cancel: cancel, resume: make(chan struct{})}
				pool := sql.OpenDB(db)
				defer pool.Close()
				s, _ := Open(pool, d)
				if err := errors.Join(c.call(ctx, s), s.Close()); !errors.Is(err, c.want) {
					t.Errorf("error %v, want %v", err, c.want)
				}
				close(db.resume)
				poll.Every(time.Millisecond, time.Minute)(t, "the return of the connection", func() bool { return pool.Stats().InUse == 0 })
				if slices.Contains(db.written, "late") {
					t.Error("the driver has read the caller's data after the call")
				}
			})
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }
