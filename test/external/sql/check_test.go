package sqltest

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// G7: a transaction's writes after Check are exclusive, even if the lease expires before the commit.
func TestStore_CheckBlocksOtherOwners(t *testing.T) {
	skipIfShort(t)
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStoreWithConfig(t, sqlstore.Config{Limits: lease.Limits{MinTTL: shortTTL}})
		other := d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{})
		a := acquire(t, s, "job", "a", 4*shortTTL)
		tx := d.begin(t)
		err := s.Check(bg, tx, a)
		if errors.Is(err, lease.ErrLost) && a.Remaining() <= 0 {
			timing.Errorf(t, "the lease expired before its check: %v", err)
			return
		}
		must(t, err)
		d.awaitExpiry(t, "job")
		var committed atomic.Bool
		done := make(chan error, 1)
		var b lease.Grant
		go func() {
			var err error
			b, err = other.Acquire(bg, "job", "b", time.Minute)
			if err == nil && !committed.Load() {
				t.Error("b was granted the name before the transaction of a ended (G7)")
			}
			done <- err
		}()
		d.awaitLockWait(t)
		committed.Store(true)
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		checkTokenIncreased(t, b, a)
	})
}

// G7: Check refuses anything but the live grant.
func TestStore_CheckRefuses(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		check := func(g lease.Grant) error {
			tx := d.begin(t)
			defer tx.Rollback()
			return s.Check(bg, tx, g)
		}
		never := lease.Grant{Name: "never", Owner: "a", Token: 1}
		checkLost(t, "never held", check(never), never, lease.ReasonGone)

		a := acquire(t, s, "job", "a", time.Minute)
		for _, g := range []lease.Grant{
			{Name: "job", Owner: "b", Token: a.Token}, {Name: "job", Owner: "a", Token: a.Token + 1},
		} {
			checkLost(t, "not the grant", check(g), g, lease.ReasonTaken)
		}
		if err := check(a); err != nil {
			t.Errorf("the live grant: %v", err)
		}
		d.forceExpiry(t, "job")
		checkLost(t, "time is up", check(a), a, lease.ReasonExpired)
		release(t, s, a)
		checkLost(t, "released", check(a), a, lease.ReasonReleased)
		acquire(t, s, "job", "b", time.Minute)
		checkLost(t, "taken", check(a), a, lease.ReasonTaken)
	})
}

// On PostgreSQL, a transaction that has called Check does not block renewals.
func TestStore_RenewDuringCheck(t *testing.T) {
	d := openPostgres(t)
	s := d.newStore(t)
	a := acquire(t, s, "job", "a", time.Minute)
	tx := d.begin(t)
	if err := s.Check(bg, tx, a); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Renew(bg, a, time.Minute); err != nil {
		t.Errorf("renew while a transaction of the holder is open: %v", err)
	}
	if err := s.Check(bg, tx, a); err != nil {
		t.Errorf("check again: %v", err)
	}
	if err := tx.Commit(); err != nil {
		t.Error(err)
	}
}
