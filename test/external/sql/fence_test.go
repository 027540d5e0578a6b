package sqltest

import (
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/lease"
)

// createFenceTable creates a table for fence.Table.
func (d database) createFenceTable(t testing.TB) fence.Table {
	t.Helper()
	table := fence.Table(uniqueTable())
	if _, err := d.ExecContext(bg, table.Create()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := d.ExecContext(bg, "DROP TABLE "+string(table)); err != nil {
			t.Error(err)
		}
	})
	return table
}

// G7: the fence refuses a token below the highest one that it has seen, whichever store granted the token.
func TestFence_TableRefusesStaleTokens(t *testing.T) {
	run := func(t *testing.T, d database, marks fence.Table) {
		for _, c := range []struct {
			name    string
			token   uint64
			highest uint64 // the highest token that the error reports, or 0 if the token is accepted
		}{
			{"job", 7, 0}, {"job", 7, 0}, {"job", 6, 7}, {"job", 9, 0}, {"job", 7, 9}, {"Job", 1, 0}, {"it's; --", 1, 0},
			{"job", lease.MaxToken, 0}, {"job", 9, lease.MaxToken},
		} {
			tx := d.begin(t)
			err := marks.Check(bg, tx, c.name, c.token)
			var stale *fence.StaleError
			if errors.As(err, &stale) != (c.highest > 0) || (err == nil) != (c.highest == 0) || (stale != nil && stale.Highest != c.highest) {
				t.Errorf("token %d of %q: %v, want that %d was seen", c.token, c.name, err, c.highest)
			}
			end := tx.Commit
			if err != nil {
				end = tx.Rollback
			}
			if err := end(); err != nil {
				t.Error(err)
			}
		}
		if err := marks.Check(bg, nil, "", 0); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("%v, want lease.ErrInvalid", err)
		}
	}
	plain := func(t *testing.T, d database) { run(t, d, d.createFenceTable(t)) }
	forEachDatabase(t, plain)
	t.Run("with triggers", func(t *testing.T) {
		forEachDatabase(t, func(t *testing.T, d database) {
			marks := d.createFenceTable(t)
			d.addAuditTriggers(t, string(marks))
			run(t, d, marks)
		})
	})
	forEachErrorProneSetting(t, plain)
}

// G7: a later holder's transaction is serialized after the earlier holder's.
func TestFence_TableBlocksLaterHolder(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		marks := d.createFenceTable(t)
		first := d.begin(t)
		if err := marks.Check(bg, first, "job", 1); err != nil {
			t.Fatal(err)
		}
		if err := first.Commit(); err != nil {
			t.Fatal(err)
		}
		old := d.begin(t)
		if err := marks.Check(bg, old, "job", 1); err != nil {
			t.Fatal(err)
		}
		other := d.newPool(t)
		var committed atomic.Bool
		done := make(chan error, 1)
		go func() {
			tx, err := other.BeginTx(bg, nil)
			if err == nil {
				err = marks.Check(bg, tx, "job", 2)
				if err == nil && !committed.Load() {
					t.Error("the later token was admitted while the earlier one's transaction was open")
				}
				err = errors.Join(err, tx.Commit())
			}
			done <- err
		}()
		d.table = string(marks)
		d.awaitLockWait(t)
		committed.Store(true)
		if err := old.Commit(); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// A transaction with an outdated snapshot is refused too.
func TestFence_TableAndAnOldSnapshot(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		marks := d.createFenceTable(t)
		raise := func(tx *sql.Tx, token uint64) error {
			err := marks.Check(bg, tx, "job", token)
			if err == nil {
				return tx.Commit()
			}
			return errors.Join(err, tx.Rollback())
		}
		if err := raise(d.begin(t), 1); err != nil {
			t.Fatal(err)
		}
		old := d.begin(t)
		var n int
		if err := old.QueryRowContext(bg, "SELECT COUNT(*) FROM "+string(marks)).Scan(&n); err != nil {
			t.Fatal(err)
		}
		if err := raise(d.begin(t), 3); err != nil {
			t.Fatal(err)
		}
		if err := raise(old, 2); err == nil {
			t.Error("token 2 was admitted after 3")
		}
	})
}

// The workers of a job's first run share a token, and find no mark yet. All of them pass, one after another. So do the first
// runs of different jobs, whose missing rows lie in one gap of the index.
func TestFence_TableAdmitsConcurrentFirstChecks(t *testing.T) {
	run := func(t *testing.T, d database) {
		const workers = 8
		for _, leases := range []int{1, workers} {
			marks, counter := d.createFenceTable(t), uniqueTable()
			d.exec(t, "CREATE TABLE "+counter+" (id integer PRIMARY KEY, n integer)")
			for i := range leases {
				d.exec(t, fmt.Sprintf("INSERT INTO %s VALUES (%d, 0)", counter, i))
			}
			var all sync.WaitGroup
			start := make(chan struct{})
			for i := range workers {
				tx := d.begin(t)
				all.Go(func() {
					defer tx.Rollback()
					<-start
					if err := incrementFenced(tx, marks, counter, i%leases); err != nil {
						t.Errorf("%d leases: %v", leases, err)
					}
				})
			}
			close(start)
			all.Wait()
			if n := d.queryCount(t, "SELECT SUM(n) FROM "+counter); n != workers {
				t.Errorf("%d leases: %d of %d increments remain", leases, n, workers)
			}
			d.exec(t, "DROP TABLE "+counter)
		}
	}
	forEachDatabaseIn(t, []string{"postgres", "pgbouncer", "mariadb", "mysql"}, run)
	t.Run("sqlite", func(t *testing.T) { run(t, openSQLiteWith(t, "&_pragma=busy_timeout(30000)")) })
	for _, level := range []string{"READ-COMMITTED", "SERIALIZABLE"} {
		t.Run("mariadb "+level, func(t *testing.T) { run(t, openMariaDBWith(t, "&tx_isolation='"+level+"'")) })
		t.Run("mysql "+level, func(t *testing.T) { run(t, openMySQLWith(t, "&transaction_isolation='"+level+"'")) })
	}
}

// incrementFenced reads a counter without a lock and writes it back. An increment is lost unless the fence serializes the
// transactions, and lets each see the data of the one before.
func incrementFenced(tx *sql.Tx, marks fence.Table, counter string, id int) error {
	if err := marks.Check(bg, tx, fmt.Sprint("job/", id), 7); err != nil {
		return err
	}
	var n int
	if err := tx.QueryRowContext(bg, fmt.Sprintf("SELECT n FROM %s WHERE id = %d", counter, id)).Scan(&n); err != nil {
		return err
	}
	if _, err := tx.ExecContext(bg, fmt.Sprintf("UPDATE %s SET n = %d WHERE id = %d", counter, n+1, id)); err != nil {
		return err
	}
	return tx.Commit()
}

// G7: a check that waits for the insert of the first mark is judged by that mark.
func TestFence_TableWaitsForTheFirstMark(t *testing.T) {
	forEachDatabaseIn(t, []string{"postgres", "mariadb", "mysql"}, func(t *testing.T, d database) {
		marks := d.createFenceTable(t)
		d.table = string(marks)
		for _, token := range []uint64{6, 7, 8} {
			name, first, second := fmt.Sprint("job/", token), d.begin(t), d.begin(t)
			must(t, marks.Check(bg, first, name, 7))
			done := make(chan error, 1)
			go func() { done <- marks.Check(bg, second, name, token) }()
			d.awaitLockWait(t)
			must(t, first.Commit())
			err := <-done
			if stale, ok := errors.AsType[*fence.StaleError](err); (token < 7 && (!ok || stale.Highest != 7)) || (token >= 7 && err != nil) {
				t.Errorf("token %d after 7: error %v", token, err)
			}
			must(t, second.Rollback())
		}
	})
}

// A table that has lost its primary key keeps working while each lease has one row.
func TestFence_TableWithoutPrimaryKey(t *testing.T) {
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		marks := d.createFenceTable(t)
		d.replaceWithCopy(t, string(marks))
		for _, token := range []uint64{7, 7, 9} {
			tx := d.begin(t)
			must(t, errors.Join(marks.Check(bg, tx, "job", token), tx.Commit()))
		}
		if err := marks.Check(bg, d.begin(t), "job", 8); !errors.Is(err, fence.ErrStale) {
			t.Errorf("token 8 after 9: error %v, want ErrStale", err)
		}
	})
}
