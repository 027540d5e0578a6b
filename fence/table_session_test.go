package fence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// scriptedDB is a database of any family that accepts every token. It passes each statement to reply, including "begin",
// "commit" and "rollback". It is no driver.Validator, so database/sql closes the connection of a canceled transaction.
type scriptedDB struct {
	family sqlFamily
	reply  func(text string) error
	uses   int64

	onFamilyQuery func(ctx context.Context) // may be nil
}

func (db *scriptedDB) Connect(context.Context) (driver.Conn, error) { return db, nil }
func (db *scriptedDB) Driver() driver.Driver                        { return nil }
func (db *scriptedDB) Prepare(string) (driver.Stmt, error)          { return nil, errors.ErrUnsupported }
func (db *scriptedDB) Begin() (driver.Tx, error)                    { return db, db.reply("begin") }
func (db *scriptedDB) Commit() error                                { return db.reply("commit") }
func (db *scriptedDB) Rollback() error                              { return db.reply("rollback") }
func (db *scriptedDB) Close() error                                 { return nil }

func (db *scriptedDB) ExecContext(_ context.Context, text string, _ []driver.NamedValue) (driver.Result, error) {
	for _, before := range []string{"', 1, ", "token = 1, uses = "} {
		if _, rest, found := strings.Cut(text, before); found {
			_, _ = fmt.Sscanf(rest, "%d", &db.uses)
		}
	}
	return driver.ResultNoRows, db.reply(text)
}

func (db *scriptedDB) QueryContext(ctx context.Context, text string, _ []driver.NamedValue) (driver.Rows, error) {
	row := oneRow{int64(1), db.uses}
	switch {
	case text == familyQuery:
		row = oneRow{int64(db.family)}
		if db.onFamilyQuery != nil {
			db.onFamilyQuery(ctx)
		}
	case strings.Contains(text, "wait_timeout"):
		row = oneRow{int64(28800)}
	}
	return &row, errors.Join(db.reply(text), ctx.Err())
}

type oneRow []driver.Value

func (r *oneRow) Columns() []string { return make([]string, len(*r)) }
func (r *oneRow) Close() error      { return nil }

func (r *oneRow) Next(to []driver.Value) error {
	if *r == nil {
		return io.EOF
	}
	copy(to, *r)
	*r = nil
	return nil
}

func (db *scriptedDB) do(ctx context.Context, write func(*sql.Tx) error) error {
	pool := sql.OpenDB(db)
	defer pool.Close()
	if err := pool.Ping(); err != nil { // leaves an idle connection
		return err
	}
	return Table("marks").Do(ctx, pool, lease.Grant{Name: "job", Token: 1}, write)
}

// The transaction must not keep its lock until the function returns.
func TestDo_RollsBackAsSoonAsItsContextEnds(t *testing.T) {
	for _, family := range []sqlFamily{familySQLite, familySQLServer, familyMySQL} {
		ctx, cancel := context.WithCancel(bg)
		rolledBack := make(chan struct{})
		db := &scriptedDB{family: family, reply: func(text string) error {
			if text == "rollback" {
				close(rolledBack)
			}
			return nil
		}}
		err := db.do(ctx, func(*sql.Tx) error {
			cancel()
			<-rolledBack
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("family %d: error %v, want context.Canceled", family, err)
		}
	}
}

// Some SQLite drivers leave an interrupted query open, so the first query gets time to end by itself. A server that
// does not respond must still not hold up the caller for long.
func TestCheck_InterruptsItsFirstQueryOnlyAfterAGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := sql.OpenDB(&scriptedDB{reply: func(string) error { return nil }, onFamilyQuery: func(ctx context.Context) { <-ctx.Done() }})
		defer pool.Close()
		tx, err := pool.Begin()
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback()
		ctx, cancel := context.WithTimeout(bg, time.Second)
		defer cancel()
		began := time.Now()
		err = Table("marks").Check(ctx, tx, "job", 1)
		if took, want := time.Since(began), 1100*time.Millisecond; took != want || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v after %v, want context.DeadlineExceeded after %v", err, took, want)
		}
	})
}

// The race is narrow, so tools/check-drivers runs this test with a database/sql that widens it.
func TestDo_CancellationDoesNotPanic(t *testing.T) {
	var callers sync.WaitGroup
	for _, family := range []sqlFamily{familySQLite, familyMySQL} {
		for range 50 {
			callers.Go(func() {
				ctx, cancel := context.WithCancel(bg)
				db := &scriptedDB{family: family, reply: func(text string) error {
					if text == "rollback" {
						time.Sleep(rand.N(time.Millisecond))
					}
					return nil
				}}
				err := db.do(ctx, func(*sql.Tx) error {
					cancel()
					time.Sleep(rand.N(time.Millisecond))
					return nil
				})
				if !errors.Is(err, context.Canceled) {
					t.Errorf("family %d: error %v, want context.Canceled", family, err)
				}
			})
		}
	}
	callers.Wait()
}

func TestDo_RollsBackAFailedCommitOnSQLite(t *testing.T) {
	ctx, cancel := context.WithCancel(bg)
	defer cancel()
	busy, last := errors.New("database is locked"), ""
	db := &scriptedDB{family: familySQLite, reply: func(text string) error {
		last = text
		if text == "commit" {
			cancel()
			return busy
		}
		return nil
	}}
	if err := db.do(ctx, func(*sql.Tx) error { return nil }); !errors.Is(err, busy) || last != "ROLLBACK" {
		t.Errorf("error %v, and the last statement is %q, want the commit's error after a ROLLBACK", err, last)
	}
}

// Only a transaction that has not begun may be repeated. The errors are those of go-mssqldb on a closed connection.
func TestDo_RepeatsOnlyTheBeginOnAClosedConnection(t *testing.T) {
	for _, closed := range []error{fmt.Errorf("Read: %w", io.EOF), &net.OpError{Op: "Read", Err: errors.New("connection reset by peer")}} {
		for _, step := range []string{"begin", "write", "commit"} {
			failed, calls := false, 0
			db := &scriptedDB{family: familySQLServer, reply: func(text string) error {
				if text != step || failed {
					return nil
				}
				failed = true
				return closed
			}}
			err := db.do(bg, func(*sql.Tx) error {
				calls++
				return db.reply("write")
			})
			if calls != 1 || (err == nil) != (step == "begin") {
				t.Errorf("%v in the %s: %d calls, error %v", closed, step, calls, err)
			}
		}
	}
}
