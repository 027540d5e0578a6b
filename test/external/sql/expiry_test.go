package sqltest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// Case 7, G2: a renewal never recreates a deleted row, and no token is issued twice.
func TestStore_RenewDoesNotRecreateDeletedRow(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		var last lease.Grant
		for _, gone := range []string{"DELETE FROM " + d.table + " WHERE name = 'job'", "DELETE FROM " + d.table} {
			g := acquire(t, s, "job", "a", time.Minute)
			checkTokenIncreased(t, g, last)
			d.exec(t, gone)
			_, err := s.Renew(bg, g, time.Minute)
			checkLost(t, "renew", err, g, lease.ReasonGone)
			checkLost(t, "put", s.Put(bg, g, []byte("x")), g, lease.ReasonGone)
			release(t, s, g)
			if n := d.queryCount(t, "SELECT count(*) FROM "+d.table); n != 0 {
				t.Errorf("%d records after a renewal, want none", n)
			}
			last = acquire(t, s, "job", "b", time.Minute)
			checkTokenIncreased(t, last, g)
			release(t, s, last)
		}
	})
}

// G2: tokens keep increasing after the table was emptied, and after the clock was set back by a year.
func TestStore_TokensIncreaseAfterDeleteAndClockStep(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		last := acquire(t, s, "job", "a", time.Minute)
		for _, change := range []string{
			"DELETE FROM " + d.table, "DELETE FROM " + d.table, "DELETE FROM " + d.table,
			"UPDATE " + d.table + " SET token = token + 31536000000000, owner = '', expires = 0",
			"UPDATE " + d.table + " SET owner = '', expires = 0",
		} {
			d.exec(t, change)
			next := acquire(t, s, "job", "b", time.Minute)
			checkTokenIncreased(t, next, last)
			last = next
		}
	})
}

// Case 21, G7: holder a freezes, b acquires the lease and dies, and then a wakes. All calls with a's old grant must
// fail.
func TestStore_FrozenHolderWakes(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		a := acquire(t, s, "job", "a", time.Minute)
		d.forceExpiry(t, "job")
		b := acquire(t, s, "job", "b", time.Minute)
		if err := s.Put(bg, b, []byte("by b")); err != nil {
			t.Fatal(err)
		}
		_, err := s.Renew(bg, a, time.Minute)
		checkLost(t, "renew while b holds", err, a, lease.ReasonTaken)
		d.forceExpiry(t, "job")

		_, err = s.Renew(bg, a, time.Minute)
		checkLost(t, "renew after b died", err, a, lease.ReasonGone)
		checkLost(t, "put", s.Put(bg, a, []byte("by a")), a, lease.ReasonGone)
		tx := d.begin(t)
		checkLost(t, "check", s.Check(bg, tx, a), a, lease.ReasonGone)
		if err := tx.Rollback(); err != nil {
			t.Fatal(err)
		}
		again := acquire(t, s, "job", "a", time.Minute)
		checkTokenIncreased(t, again, b)
		r, err := s.Get(bg, "job")
		if err != nil {
			t.Fatal(err)
		}
		if string(r.Data) != "by b" || r.DataToken != b.Token {
			t.Errorf("data %q of token %d, want that of b, %d", r.Data, r.DataToken, b.Token)
		}
	})
}

// The reason for a loss is derived from the row's current content.
func TestStore_ReasonOfLoss(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		g := acquire(t, s, "job", "a", time.Minute)
		d.forceExpiry(t, "job")
		_, err := s.Renew(bg, g, time.Minute)
		checkLost(t, "renew after the time is up", err, g, lease.ReasonExpired)
		release(t, s, g)
		_, err = s.Renew(bg, g, time.Minute)
		checkLost(t, "renew after release", err, g, lease.ReasonReleased)
	})
}

const shortTTL = 300 * time.Millisecond

// Case 23, G6: a statement waits until after the expiry for a row that another session has locked but not changed. It
// must not use a clock reading from before the wait.
func TestStore_WaitsForTheRowPastTheExpiry(t *testing.T) {
	skipIfShort(t)
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStoreWithConfig(t, sqlstore.Config{Limits: lease.Limits{MinTTL: shortTTL}})
		for _, c := range []struct {
			name string
			call func(g lease.Grant) (lease.Grant, error)
			ok   func(t *testing.T, g, got lease.Grant, err error)
		}{
			{
				"a renewal is lost",
				func(g lease.Grant) (lease.Grant, error) { // without the grant's deadline, which would end the wait
					return s.Renew(bg, lease.Grant{Name: g.Name, Owner: g.Owner, Token: g.Token}, time.Minute)
				},
				func(t *testing.T, g, _ lease.Grant, err error) { checkLost(t, "renew", err, g, lease.ReasonExpired) },
			},
			{
				"data is not written",
				func(g lease.Grant) (lease.Grant, error) { return g, s.Put(bg, g, []byte("late")) },
				func(t *testing.T, g, _ lease.Grant, err error) { checkLost(t, "put", err, g, lease.ReasonExpired) },
			},
			{
				"the owner that acquires again gets a new token",
				func(g lease.Grant) (lease.Grant, error) { return s.Acquire(bg, g.Name, g.Owner, time.Minute) },
				func(t *testing.T, g, got lease.Grant, err error) {
					if err != nil {
						t.Fatal(err)
					}
					checkTokenIncreased(t, got, g)
				},
			},
		} {
			t.Run(c.name, func(t *testing.T) {
				g := acquire(t, s, "job", "a", shortTTL)
				tx := d.lockRow(t, "job")
				type answer struct {
					g   lease.Grant
					err error
				}
				answers := make(chan answer, 1)
				go func() {
					got, err := c.call(g)
					answers <- answer{got, err}
				}()
				d.awaitLockWait(t)
				d.awaitExpiry(t, "job")
				if err := tx.Rollback(); err != nil { // the locking transaction has changed nothing
					t.Fatal(err)
				}
				a := <-answers
				c.ok(t, g, a.g, a.err)
				d.forceExpiry(t, "job")
			})
		}
	})
}

// A holder whose renewal waited for the row any longer would go on working without its lease.
func TestStore_RenewalEndsAtTheDeadlineOfItsGrant(t *testing.T) {
	skipIfShort(t)
	forEachDatabaseIn(t, []string{"postgres", "mariadb", "mysql"}, func(t *testing.T, d database) {
		s := d.newStoreWithConfig(t, sqlstore.Config{Timeout: time.Hour})
		g := acquire(t, s, "job", "a", time.Second)
		d.lockRow(t, "job")
		ctx, cancel := context.WithTimeout(bg, waitTimeout)
		defer cancel()
		if _, err := s.Renew(ctx, g, time.Second); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			t.Errorf("error %v, want that the grant's deadline has passed before the caller's", err)
		}
	})
}
