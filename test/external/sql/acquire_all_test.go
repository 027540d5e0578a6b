package sqltest

import (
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
