package sqltest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

const windowsClockStep = 15625 * time.Microsecond

// openWithCoarseClock returns a PostgreSQL database whose clock advances in steps, like the system clock of Windows,
// and a store on it.
func openWithCoarseClock(t *testing.T) (database, *sqlstore.Store) {
	schema := uniqueTable()
	d := openPostgres(t)
	d.exec(t, "CREATE SCHEMA "+schema)
	d.exec(t, "CREATE FUNCTION "+schema+".clock_timestamp() RETURNS timestamptz VOLATILE LANGUAGE sql AS "+
		"'SELECT to_timestamp(floor(extract(epoch FROM pg_catalog.clock_timestamp()) * 64) / 64)'")
	d = openPostgresWith(t, " search_path="+schema+",pg_catalog")
	return d, d.newStoreWithConfig(t, sqlstore.Config{Limits: lease.Limits{MinTTL: time.Millisecond}})
}

// G4: the holder's deadline passes before another owner is granted the name.
func TestCoarseClock_HolderDeadlinePrecedesNextGrant(t *testing.T) {
	_, s := openWithCoarseClock(t)
	const ttl = 60 * time.Millisecond // just below four clock steps, so that rounding up adds no safety margin
	for i := range 30 {
		name := fmt.Sprint("job", i)
		a := acquire(t, s, name, "a", time.Second)
		release(t, s, a)
		time.Sleep(time.Duration(i) * windowsClockStep / 30)
		a = acquire(t, s, name, "a", ttl)
		for {
			_, err := s.Acquire(bg, name, "b", ttl)
			if err == nil {
				break
			}
			if !errors.Is(err, lease.ErrHeld) {
				t.Fatal(err)
			}
		}
		if left := a.Remaining(); left > 0 {
			t.Errorf("b was granted %s while a had %v left", name, left)
		}
	}
}

// G2: tokens increase even if a free row is deleted right after its grant.
func TestStore_TokensRisePastDeletedRows(t *testing.T) {
	run := func(t *testing.T, d database, s *sqlstore.Store) {
		var last lease.Grant
		for i := range 60 {
			var g lease.Grant
			if i%2 == 0 {
				g = acquire(t, s, "job", "a", time.Minute)
			} else {
				grants, err := s.AcquireAll(bg, []string{"job"}, "a", time.Minute)
				must(t, err)
				g = grants[0]
			}
			checkTokenIncreased(t, g, last)
			release(t, s, g)
			last = g
			if i%3 != 0 {
				_, err := d.ExecContext(bg, "DELETE FROM "+d.table) // avoid d.exec, because it waits for the clock to advance
				must(t, err)
			}
		}
	}
	forEachDatabase(t, func(t *testing.T, d database) { run(t, d, d.newStore(t)) })
	t.Run("coarse clock", func(t *testing.T) {
		d, s := openWithCoarseClock(t)
		run(t, d, s)
	})
}

func TestCoarseClock_IsDiagnosed(t *testing.T) {
	_, s := openWithCoarseClock(t)
	// Retry, because on a busy machine a round trip can take longer than a clock step, and Diagnose then cannot see the
	// step.
	eventually(t, "a diagnosis with the clock's step", func() bool {
		got, err := s.Diagnose(bg)
		must(t, err)
		return (got.ClockStep - windowsClockStep).Abs() <= time.Microsecond
	})
}
