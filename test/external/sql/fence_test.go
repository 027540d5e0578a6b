package sqltest

import (
	"database/sql"
	"errors"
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
			if errors.As(err, &stale) != (c.highest > 0) || (err == nil) != (c.highest == 0) || stale != nil && stale.Highest != c.highest {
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
