package sqltest

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// Connect creates the table, and Close leaves no pool behind.
func TestConnect(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		before := goleak.IgnoreCurrent()
		s, err := sqlstore.Config{Table: d.table}.Connect(bg, d.driver, d.dsn)
		must(t, err)
		acquire(t, s, "job", "a", time.Minute)
		must(t, s.Close())
		must(t, s.Close())
		poll(t, "the end of the pool's goroutines", func() bool { return goleak.Find(before) == nil })
	})
	if _, err := sqlstore.Connect(bg, "oracle", ""); !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("an unknown driver: error %v, want lease.ErrInvalid", err)
	}
}

// Close ends a blocked call, a waiting job and the listener, but not the caller's pool.
func TestStore_CloseEndsCalls(t *testing.T) {
	d, w := openWithListeningStore(t, "")
	g := acquire(t, w, "job", "a", veryLongTime)
	waiter := w.startWaiter(bg, veryLongTime)
	w.awaitAcquires(t, 3)
	d.lockRow(t, "job")
	renewed := make(chan error, 1)
	go func() {
		_, err := w.Renew(context.Background(), g, veryLongTime)
		renewed <- err
	}()
	d.awaitLockWait(t)
	must(t, w.Close())
	if err := <-renewed; !errors.Is(err, lease.ErrClosed) || !errors.Is(err, lease.ErrUnknownOutcome) {
		t.Errorf("the blocked renewal: error %v, want lease.ErrClosed and lease.ErrUnknownOutcome", err)
	}
	if err := awaitResult(t, "after Close", waiter); !errors.Is(err, lease.ErrClosed) {
		t.Errorf("the waiting job: error %v, want lease.ErrClosed", err)
	}
	poll(t, "the end of the listener", func() bool { return d.countListeners(t) == 0 })
	must(t, d.newStore(t).Close())
	must(t, d.PingContext(bg))
}
