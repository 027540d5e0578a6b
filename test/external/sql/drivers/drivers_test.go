package drivers

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
	"github.com/raftlease/raftlease/sqlstore"
)

func TestDriver_Contract(t *testing.T) {
	d := openDatabase(t, "wal", 5*time.Second)
	open := func(t testing.TB) lease.Store { return d.connect(t) }
	leasetest.Suite{
		Patience: patience,
		Open:     open,
		Closes:   true,
		Others:   func(t testing.TB, _ lease.Store) []lease.Store { return []lease.Store{open(t)} },
		Reopen:   func(t testing.TB, _ lease.Store) lease.Store { return open(t) },
	}.Run(t)
}

// Each driver reports the database's refusals in its own way.
func TestDriver_RefusalsAreRecognized(t *testing.T) {
	d := openDatabase(t, "wal", 5*time.Second)
	s, db := d.connect(t), d.newPool(t)
	if diagnosis, err := s.Diagnose(bg); !diagnosis.Fits || err != nil {
		t.Errorf("Diagnose: %+v, error %v", diagnosis, err)
	}
	write := func(*sql.Tx) error { return nil }
	must(t, marks.Do(bg, db, lease.Grant{Name: "job", Token: 2}, write))
	if err := marks.Do(bg, db, lease.Grant{Name: "job", Token: 1}, write); !errors.Is(err, fence.ErrStale) {
		t.Errorf("a stale token: error %v, want fence.ErrStale", err)
	}
	must(t, s.Seal(bg))
	if _, err := s.Acquire(bg, "job", "a", time.Hour); !errors.Is(err, sqlstore.ErrSealed) || !errors.Is(err, lease.ErrUnavailable) {
		t.Errorf("a sealed table: error %v, want sqlstore.ErrSealed and lease.ErrUnavailable", err)
	}
	must(t, s.Unseal(bg))
	exec(t, db, "ALTER TABLE raftlease RENAME TO original")
	exec(t, db, "CREATE TABLE raftlease AS SELECT * FROM original")
	if _, err := s.Acquire(bg, "job", "a", time.Hour); !errors.Is(err, sqlstore.ErrUnsafeTable) {
		t.Errorf("a table without a key: error %v, want sqlstore.ErrUnsafeTable", err)
	}
}

// Calls of every kind run out of time at random moments. The writes that are acknowledged afterwards must reach the database.
func TestDriver_CanceledCallsLoseNothing(t *testing.T) {
	for _, journal := range []string{"wal", "delete"} {
		t.Run(journal, func(t *testing.T) {
			d := openDatabase(t, journal, patience)
			db, other, otherDB := d.newPool(t), d.connect(t), d.newPool(t)
			db.SetMaxOpenConns(1) // the next write gets the connection of the canceled call
			s := d.openStore(t, db)
			g := acquire(t, s, "held")
			calls := []func(context.Context) error{
				func(ctx context.Context) error { return errorOf(s.Renew(ctx, g, time.Hour)) },
				func(ctx context.Context) error { return errorOf(s.Get(ctx, g.Name)) },
				func(ctx context.Context) error { return s.Put(ctx, g, []byte("x")) },
				func(ctx context.Context) error { return errorOf(s.AcquireAll(ctx, lease.Numbered(3), "a", time.Hour)) },
				func(ctx context.Context) error { return marks.Do(ctx, db, g, func(*sql.Tx) error { return nil }) },
			}
			for i, call := range calls {
				timeout := 100 * time.Microsecond // settles where half of the calls fail, on any machine
				for round := range 200 {
					ctx, cancel := context.WithTimeout(bg, rand.N(2*timeout))
					if call(ctx) == nil {
						timeout -= timeout / 9
					} else {
						timeout = min(timeout+timeout/8, time.Second)
					}
					cancel()
					if round%10 == 9 {
						checkLosesNothing(t, s, db, other, otherDB, 1000*i+round)
					}
				}
			}
		})
		if !usesSQLite() {
			break
		}
	}
}

// failCommits makes the commits of all writes fail until end is called.
func (d database) failCommits(t *testing.T) (end func()) {
	session := d.newPool(t)
	session.SetMaxOpenConns(1)
	begin, finish := []string{"BEGIN", "SELECT count(*) FROM orders"}, "ROLLBACK" // without WAL, a reader blocks commits
	switch d.dialect.String() {
	case "postgres":
		begin, finish = []string{"CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE serialization_failure; END'"}, "DROP FUNCTION refuse CASCADE"
		for _, table := range []string{sqlstore.DefaultTable, string(marks)} {
			begin = append(begin, "CREATE CONSTRAINT TRIGGER refuse AFTER INSERT OR UPDATE ON "+table+" INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse()")
		}
	case "mysql":
		begin, finish = []string{"BACKUP STAGE START", "BACKUP STAGE BLOCK_COMMIT"}, "BACKUP STAGE END"
	}
	for _, text := range begin {
		exec(t, session, text)
	}
	return func() { exec(t, session, finish) }
}

// G1: after a failed commit, the connection must not stay in its transaction.
func TestDriver_FailedCommitsLoseNothing(t *testing.T) {
	d := openDatabase(t, "delete", 100*time.Millisecond)
	db, other, otherDB := d.newPool(t), d.connect(t), d.newPool(t)
	db.SetMaxOpenConns(1)
	s := d.openStore(t, db)
	var grants []lease.Grant
	for _, name := range lease.Numbered(8) {
		grants = append(grants, acquire(t, s, name))
	}
	renewTogether := func(ctx context.Context) error { // on SQLite, they share a commit
		var renewals sync.WaitGroup
		results := make([]error, len(grants))
		for i, g := range grants {
			renewals.Go(func() { _, results[i] = s.Renew(ctx, g, time.Hour) })
		}
		renewals.Wait()
		return errors.Join(results...)
	}
	for i, call := range []func(context.Context) error{
		renewTogether,
		func(ctx context.Context) error { return errorOf(s.AcquireAll(ctx, []string{"x", "y"}, "a", time.Hour)) },
		func(ctx context.Context) error {
			return marks.Do(ctx, db, grants[0], func(*sql.Tx) error { return nil })
		},
	} {
		end := d.failCommits(t)
		ctx, cancel := context.WithTimeout(bg, 1500*time.Millisecond)
		if call(ctx) == nil {
			t.Errorf("call %d has succeeded without a commit", i)
		}
		cancel()
		end()
		checkLosesNothing(t, s, db, other, otherDB, i)
	}
}

// The calls give up behind a transaction of the service, which ends afterwards.
func TestDriver_SQLiteWritesNothingForCallersThatGaveUp(t *testing.T) {
	if !usesSQLite() {
		t.Skip("a server may execute a write whose caller has given up")
	}
	d := openDatabase(t, "wal", patience)
	db := d.newPool(t)
	s := d.openStore(t, db)
	g := acquire(t, s, "held")
	tx, err := d.newPool(t).Begin()
	must(t, err)
	must(t, s.Check(bg, tx, g))
	for i, call := range []func(context.Context) error{
		func(ctx context.Context) error { return errorOf(s.Acquire(ctx, "late", "a", time.Hour)) },
		func(ctx context.Context) error { return s.Put(ctx, g, []byte("late")) },
	} {
		ctx, cancel := context.WithTimeout(bg, 200*time.Millisecond)
		began := time.Now()
		if err := call(ctx); err == nil || time.Since(began) > patience/2 {
			t.Errorf("call %d: error %v after %v, want one long before the busy timeout", i, err, time.Since(began))
		}
		cancel()
	}
	must(t, tx.Commit())
	poll.Every(time.Millisecond, patience)(t, "the end of all statements", func() bool { return db.Stats().InUse == 0 })
	if list, err := s.List(bg, ""); len(list) != 1 || len(list[0].Data) > 0 || err != nil {
		t.Errorf("the table has %+v, error %v, want only the earlier grant", list, err)
	}
}

func errorOf[T any](_ T, err error) error { return err }
