package sqltest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// G1: if another owner takes one of the names during an AcquireAll transaction, the caller gets none of the names.
func TestStore_AcquireAllIsUndoneWhenOneNameIsTaken(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		for _, name := range []string{"a", "b"} {
			release(t, s, acquire(t, s, name, "before", time.Minute))
		}
		tx := d.lockRow(t, "b")
		refused := make(chan error, 1)
		go func() {
			_, err := s.AcquireAll(bg, []string{"b", "a"}, "me", time.Minute)
			refused <- err
		}()
		d.awaitLockWait(t)
		text := fmt.Sprintf("UPDATE %s SET owner = 'other', token = token + 1, ttl = 60000, expires = %d WHERE name = 'b'",
			d.table, time.Now().Add(time.Minute).UnixMilli())
		if _, err := tx.ExecContext(bg, text); err != nil {
			t.Fatal(err)
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
		err := <-refused
		if h, ok := errors.AsType[*lease.HeldError](err); !ok || h.Name != "b" || h.Owner != "other" {
			t.Errorf("got %v, want that b is held", err)
		}
		acquire(t, s, "a", "next", time.Minute)
	})
}

// The last name is released alone, because that wakes the next caller.
func TestRunAll_ReleasesShareStatements(t *testing.T) {
	d := openPostgres(t)
	s, log := d.newStore(t), d.table+"_log"
	d.exec(t, "CREATE TABLE "+log+" (tx bigint)")
	d.addTrigger(t, "IF NEW.owner = '' THEN INSERT INTO "+log+" VALUES (txid_current()); END IF")
	job := lease.Job{ReleaseTimeout: waitTimeout}
	must(t, lease.RunAll(bg, s, job, lease.Numbered(lease.MaxNames), func(context.Context, []lease.Grant) error { return nil }))
	releases, commits := d.queryCount(t, "SELECT count(*) FROM "+log), d.queryCount(t, "SELECT count(DISTINCT tx) FROM "+log)
	if releases != lease.MaxNames || commits > releases/2 {
		t.Errorf("%d releases in %d commits, want %d in at most half as many", releases, commits, lease.MaxNames)
	}
}
