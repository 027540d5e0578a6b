package sqltest

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// These tests show what lease.Eventual means: each gives two owners a valid grant of one name at the same time, and
// passes if that overlap occurs. If a test fails, the store is safer than the package comment of sqlstore says.

// checkOverlap checks that two owners have grants of one name, and that both consider their grants valid now.
func checkOverlap(t testing.TB, a, b lease.Grant) {
	t.Helper()
	if a.Name != b.Name || a.Owner == b.Owner {
		t.Fatalf("%+v and %+v are no overlap", a, b)
	}
	if err := a.Check(); err != nil {
		t.Errorf("no overlap: the first holder knows that its grant is over: %v", err)
	}
	if err := b.Check(); err != nil {
		t.Errorf("no overlap: the second holder has no grant: %v", err)
	}
}

// frozenClock is the clock of a process whose virtual machine is paused.
type frozenClock struct{ at clock.Reading }

func (c frozenClock) Now() clock.Reading { return c.at }

// The holder freezes together with its clock. It would still act, but a resource that checks the token is safe (G7).
func TestEventual_FrozenHolderOverlaps(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		limits := lease.Limits{MinTTL: shortTTL}
		frozen := d.newStoreWithConfig(t, sqlstore.Config{Limits: limits, Holder: frozenClock{clock.System().Now()}})
		s := d.newStoreWithConfig(t, sqlstore.Config{Limits: limits})
		a := acquire(t, frozen, "job", "a", shortTTL)
		d.awaitExpiry(t, "job")
		b := acquire(t, s, "job", "b", time.Minute)
		checkOverlap(t, a, b)

		checkTokenIncreased(t, b, a)
		checkLost(t, "put", frozen.Put(bg, a, []byte("stale")), a, lease.ReasonTaken)
		checkLost(t, "check", frozen.Check(bg, d.begin(t), a), a, lease.ReasonTaken)
	})
}

// In the same experiment without the freeze, the holder checks its clock and does not overlap.
func TestEventual_RunningHolderDoesNotOverlap(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStoreWithConfig(t, sqlstore.Config{Limits: lease.Limits{MinTTL: shortTTL}})
		a := acquire(t, s, "job", "a", shortTTL)
		d.awaitExpiry(t, "job")
		acquire(t, s, "job", "b", time.Minute)
		if err := a.Check(); err == nil {
			t.Error("a running holder's grant is valid while another owner has the name (G4)")
		}
	})
}

// The database's clock is set forward by an hour while a healthy holder works.
func TestEventual_ClockStepOverlaps(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		a := acquire(t, s, "job", "a", time.Minute)
		// Moving the stored times back is equivalent to setting the clock forward.
		d.exec(t, "UPDATE "+d.table+" SET expires = expires - 3600000")
		b := acquire(t, s, "job", "b", time.Minute)
		checkOverlap(t, a, b)

		checkTokenIncreased(t, b, a)
		checkLost(t, "put", s.Put(bg, a, []byte("stale")), a, lease.ReasonTaken)
	})
}

// The database fails over to a copy that lacks the last grant. The next grant still has a larger token, so a resource
// that checks it is safe (G7).
func TestEventual_LostCommitOverlaps(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		release(t, s, acquire(t, s, "job", "before", time.Minute))
		copied := d.queryCount(t, "SELECT token FROM "+d.table+" WHERE name = 'job'")
		a := acquire(t, s, "job", "a", time.Minute)
		d.exec(t, "UPDATE "+d.table+" SET owner = '', ttl = 0, expires = 0, token = "+formatInt(copied))
		b := acquire(t, s, "job", "b", time.Minute)
		checkOverlap(t, a, b)

		checkTokenIncreased(t, b, a)
		checkLost(t, "put", s.Put(bg, a, []byte("stale")), a, lease.ReasonTaken)
	})
}
