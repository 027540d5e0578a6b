package sqltest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// countingStore is a store that counts its Acquire calls.
type countingStore struct {
	*sqlstore.Store
	acquireCount atomic.Int64
	waiterCount  atomic.Int64 // the jobs of startWaiter that have begun to wait
}

// Acquire implements lease.Store.
func (w *countingStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	defer w.acquireCount.Add(1) // count the call only after it has returned
	return w.Store.Acquire(ctx, name, owner, ttl)
}

// awaitAcquires waits until n acquires have returned.
func (w *countingStore) awaitAcquires(t testing.TB, n int64) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d tries", n), func() bool { return w.acquireCount.Load() >= n })
}

const veryLongTime = time.Hour

// startWaiter runs an empty job as soon as the lease "job" is free, and sends the result on the returned channel. pause
// is the poll interval. If pause is veryLongTime, only a notification can start the job, because RunLoop makes no early polls.
func (w *countingStore) startWaiter(ctx context.Context, pause time.Duration) <-chan error {
	done := make(chan error, 1)
	go func() {
		loop, stop := context.WithCancel(ctx)
		defer stop()
		job := lease.Job{Name: "job", TTL: time.Minute, Poll: pause, Events: func(e lease.HoldEvent) {
			if e.Kind == lease.HoldWaiting {
				w.waiterCount.Add(1)
			}
		}}
		err := lease.RunLoop(loop, w, job, func(context.Context, lease.Grant) error {
			stop()
			return nil
		})
		done <- errors.Join(err, ctx.Err())
	}()
	return done
}

// awaitResult waits for the result of startWaiter.
func awaitResult(t testing.TB, what string, done <-chan error) error {
	t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(waitTimeout):
		t.Fatalf("%s: the waiter does not have the lease after %v", what, waitTimeout)
		return nil
	}
}

// openWithListeningStore returns a database, and a listening store with its own connection pool, as another process
// would have.
func openWithListeningStore(t testing.TB, more string) (database, *countingStore) {
	t.Helper()
	d := openPostgresWith(t, more)
	return d, d.newCountingStore(t, listenBy(postgresDSN(t)))
}

func (d database) newCountingStore(t testing.TB, listen func(context.Context, string, func(string)) error) *countingStore {
	t.Helper()
	return &countingStore{Store: d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{Listen: listen})}
}

// A release in one process wakes a waiter in another, also with the query protocol that transaction poolers need.
func TestWaiting_ReleaseWakesAnotherProcess(t *testing.T) {
	for name, more := range map[string]string{"": "", "pooled": " default_query_exec_mode=simple_protocol"} {
		t.Run(name, func(t *testing.T) {
			d, w := openWithListeningStore(t, more)
			g := acquire(t, w, "job", "a", veryLongTime)
			done := w.startWaiter(bg, veryLongTime)
			w.awaitAcquires(t, 3) // a's acquire, a refusal, and another refusal once listening starts
			releaseInChildProcess(t, releaser{DSN: d.dsn, Table: d.table, Token: g.Token})
			if err := awaitResult(t, "after a release", done); err != nil {
				t.Error(err)
			}
		})
	}
}

// releaser is a process that releases the lease "job" of owner "a".
type releaser struct {
	DSN, Table string
	Token      uint64
}

const releaserEnv = "RAFTLEASE_TEST_RELEASER"

func releaseInChildProcess(t testing.TB, r releaser) {
	t.Helper()
	process.Start(t, process.Self(t, releaserEnv, r)).WantExit(0)
}

// runReleaser is the main function of a process that releaseInChildProcess starts.
func runReleaser(r releaser) error {
	db, err := openSmallPool("pgx", r.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	s, err := sqlstore.Config{Table: r.Table, Listen: listenBy(r.DSN)}.Open(db, sqlstore.Postgres)
	if err != nil {
		return err
	}
	return s.Release(bg, lease.Grant{Name: "job", Owner: "a", Token: r.Token})
}

// The server terminates the listening session. The store reconnects, and checks for releases that it may have missed.
func TestWaiting_SessionIsKilled(t *testing.T) {
	d, w := openWithListeningStore(t, "")
	g := acquire(t, w, "job", "a", veryLongTime)
	done := w.startWaiter(bg, veryLongTime)
	w.awaitAcquires(t, 3)
	d.exec(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = 'LISTEN \""+d.table+"\"'")
	w.awaitAcquires(t, 4) // the waiter tries again once the store is listening again
	if n := d.countListeners(t); n != 1 {
		t.Errorf("%d sessions listen, want 1", n)
	}
	release(t, w, g)
	if err := awaitResult(t, "after a release", done); err != nil {
		t.Error(err)
	}
}

// Without notifications, polling still finds a release, whether the listener never connects, disconnects permanently or
// stays silent.
func TestWaiting_PollsWithoutNotifications(t *testing.T) {
	d := openPostgres(t)
	var lost atomic.Bool
	for name, listen := range map[string]func(context.Context, string, func(string)) error{
		"refused": func(context.Context, string, func(string)) error { return errors.New("no connection") },
		"lost": func(ctx context.Context, channel string, notify func(string)) error {
			if lost.Swap(true) {
				return errors.New("no connection")
			}
			ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
			defer cancel()
			return listenBy(d.dsn)(ctx, channel, notify)
		},
		"silent": func(ctx context.Context, _ string, notify func(string)) error {
			notify("")
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := d.newCountingStore(t, listen)
			g := acquire(t, w, "job", "a", veryLongTime)
			done := w.startWaiter(bg, 20*time.Millisecond)
			w.awaitAcquires(t, 10)
			release(t, w, g)
			if err := awaitResult(t, "after a release", done); err != nil {
				t.Error(err)
			}
		})
	}
}

// The store listens only while there are waiters. No connection or goroutine remains after the last waiter was granted
// the lease or canceled.
func TestWaiting_ListensOnlyWithWaiters(t *testing.T) {
	d, w := openWithListeningStore(t, "")
	before := goleak.IgnoreCurrent()
	checkNoListener := func(what string) {
		t.Helper()
		eventually(t, what+": the listener to stop", func() bool { return d.countListeners(t) == 0 })
		if err := goleak.Find(before); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := awaitResult(t, "at once", w.startWaiter(bg, veryLongTime)); err != nil || w.acquireCount.Load() != 1 {
		t.Errorf("a free lease: %v after %d tries, want 1", err, w.acquireCount.Load())
	}
	checkNoListener("a free lease")

	g := acquire(t, w, "job", "a", veryLongTime)
	ctx, cancel := context.WithCancel(bg)
	first, second := w.startWaiter(ctx, veryLongTime), w.startWaiter(bg, veryLongTime)
	eventually(t, "two waiters and a listener", func() bool { return w.waiterCount.Load() == 2 && d.countListeners(t) > 0 })
	if n := d.countListeners(t); n != 1 {
		t.Errorf("%d sessions listen for two that wait, want 1", n)
	}
	cancel()
	if err := awaitResult(t, "its context ended", first); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	release(t, w, g)
	if err := awaitResult(t, "after a release", second); err != nil {
		t.Error(err)
	}
	checkNoListener("after all waiters left")
}

// Fifty waiters in five processes all get the lease, one after another.
func TestWaiting_ManyWaiters(t *testing.T) {
	const processes, each = 5, 10
	d := openPostgres(t)
	var stores []*countingStore
	for range processes {
		stores = append(stores, d.newCountingStore(t, listenBy(d.dsn)))
	}
	g := acquire(t, stores[0].Store, "job", "a", veryLongTime)
	var all []<-chan error
	for _, w := range stores {
		for range each {
			all = append(all, w.startWaiter(bg, veryLongTime))
		}
	}
	tries := func() (n int64) {
		for _, w := range stores {
			n += w.acquireCount.Load()
		}
		return n
	}
	for _, w := range stores {
		eventually(t, "all callers to wait", func() bool { return w.waiterCount.Load() >= each })
	}
	release(t, stores[0], g)
	for _, one := range all {
		if err := awaitResult(t, "after all the releases", one); err != nil {
			t.Error(err)
		}
	}
	t.Logf("%d acquires", tries())
}

// Without notifications, a release still wakes the next waiter of the same Store. No poll is due within the test.
func TestWaiting_ReleaseWakesTheSameStore(t *testing.T) {
	s := openPostgres(t).newStore(t)
	ctx, cancel := context.WithTimeout(bg, waitTimeout)
	defer cancel()
	const waiters = 10
	errs := make(chan error, waiters)
	for range waiters {
		go func() {
			errs <- lease.Run(ctx, s, lease.Job{Name: "job", TTL: veryLongTime, Poll: veryLongTime}, func(ctx context.Context, g lease.Grant) error {
				return s.Put(ctx, g, []byte("work"))
			})
		}()
	}
	for range waiters {
		must(t, <-errs)
	}
}
