package sqltest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// listeningStore returns a store with Config.Listen and its own connection pool.
func (d database) listeningStore(t testing.TB) *sqlstore.Store {
	t.Helper()
	d.newStore(t)
	return d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{Listen: listenBy(d.dsn)})
}

// countListeners returns the number of connections that listen on d's channel.
func (d database) countListeners(t testing.TB) int64 {
	t.Helper()
	return d.queryCount(t, "SELECT count(*) FROM pg_stat_activity WHERE query = 'LISTEN \""+d.table+"\"'")
}

// awaitHint waits for a release notification on hint, and fails the test if none arrives within a minute.
func awaitHint(t testing.TB, what string, hint <-chan struct{}) {
	t.Helper()
	select {
	case <-hint:
	case <-time.After(time.Minute):
		t.Fatalf("no hint: %s", what)
	}
}

func checkNoHint(t testing.TB, what string, hint <-chan struct{}) {
	t.Helper()
	select {
	case <-hint:
		t.Errorf("a hint: %s", what)
	default:
	}
}

// A waiter in one process is notified of a release in another. A release without effect sends no notification.
func TestListen_Releases(t *testing.T) {
	d := openPostgres(t)
	here, there := d.listeningStore(t), d.listeningStore(t)
	const name, other = `it's "näme" \x`, "other"
	waits, stop := here.Released(name)
	defer stop()
	awaitHint(t, "listening started", waits)
	old := acquire(t, there, name, "a", time.Minute)
	release(t, there, old)
	awaitHint(t, "a release", waits)
	g := acquire(t, there, name, "b", time.Minute)
	release(t, there, old)
	if _, err := there.Renew(bg, g, time.Minute); err != nil {
		t.Fatal(err)
	}
	others, stopOthers := here.Released(other)
	defer stopOthers()
	awaitHint(t, "a late waiter", others)
	release(t, there, acquire(t, there, other, "a", time.Minute))
	awaitHint(t, "another release", others) // notifications arrive in order, so any earlier one has arrived too
	checkNoHint(t, "of a name that is held", waits)
	if n := d.countListeners(t); n != 1 {
		t.Errorf("%d connections listen, want one for all waiters", n)
	}
}

// Any role that can connect can listen. It must not learn the names of leases, which may be those of customers.
func TestListen_NotificationsCarryNoName(t *testing.T) {
	d := openPostgres(t)
	here, there := d.listeningStore(t), d.listeningStore(t)
	_, other := createRoleWithSchema(t, d)
	conn, err := pgx.Connect(bg, other.dsn)
	must(t, err)
	defer conn.Close(bg)
	_, err = conn.Exec(bg, "LISTEN "+d.table)
	must(t, err)
	const name = "export/älice@example.com"
	waits, stop := here.Released(name)
	defer stop()
	awaitHint(t, "listening started", waits)
	for how, ctx := range map[string]context.Context{"alone": bg, "in a batch": rowdata.WithBatching(bg)} {
		must(t, there.Release(ctx, acquire(t, there, name, "a", time.Minute)))
		awaitHint(t, "a release "+how, waits)
		heard, err := conn.WaitForNotification(t.Context())
		must(t, err)
		if len(heard.Payload) > 4 {
			t.Errorf("%s: the payload is %q, want too few digits to identify a name", how, heard.Payload)
		}
	}
}

// A terminated connection is reopened, and then the waiters are woken.
func TestListen_ConnectionIsCut(t *testing.T) {
	d := openPostgres(t)
	s := d.listeningStore(t)
	waits, stop := s.Released("job")
	awaitHint(t, "listening started", waits)
	for range 3 {
		if n := d.queryCount(t, "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE query = 'LISTEN \""+d.table+"\"'"); n != 1 {
			t.Fatalf("%d connections listened", n)
		}
		awaitHint(t, "listening resumed", waits)
	}
	stop()
	for d.countListeners(t) > 0 { // wait for the listener to stop; only the test's timeout limits this loop
	}
}

// BenchmarkStore_HandOver measures the time from a release to the start of a waiting job, with notifications and with
// polling.
func BenchmarkStore_HandOver(b *testing.B) {
	for _, notified := range []bool{true, false} {
		b.Run(fmt.Sprint("notified ", notified), func(b *testing.B) {
			d := openPostgres(b)
			s := d.listeningStore(b)
			if !notified {
				s = d.newStoreOnPool(b, d.newPool(b), sqlstore.Config{})
			}
			var took time.Duration
			for i := 0; b.Loop(); i++ {
				g := acquire(b, s, "job", "holder", time.Hour)
				waiting, began, done := make(chan struct{}, 1), make(chan time.Time, 1), make(chan error, 1)
				job := lease.Job{Name: "job", Owner: fmt.Sprint("waiter ", i), TTL: 15 * time.Second, Events: func(e lease.HoldEvent) {
					if e.Kind == lease.HoldWaiting {
						waiting <- struct{}{}
					}
				}}
				go func() {
					done <- lease.Run(bg, s, job, func(context.Context, lease.Grant) error {
						began <- time.Now()
						return nil
					})
				}()
				<-waiting
				for notified && d.countListeners(b) == 0 {
				}
				released := time.Now()
				release(b, s, g)
				took += (<-began).Sub(released)
				if err := <-done; err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(took.Microseconds())/1000/float64(b.N), "ms/handover")
		})
	}
}

// A connection can die without an error, as in a failover. The callers of one process still pass a lock on.
func TestListen_SilentConnectionFailsNoLock(t *testing.T) {
	silent := func(ctx context.Context, _ string, notify func(string)) error {
		notify("")
		<-ctx.Done()
		return ctx.Err()
	}
	d := openPostgres(t)
	d.newStore(t)
	store := d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{Listen: silent})
	job := lease.Job{Name: "orders/pay/1", TTL: time.Hour, Poll: time.Hour, MaxWait: time.Minute} // no regular poll helps
	var callers sync.WaitGroup
	for range 5 {
		callers.Go(func() {
			h, err := lease.Lock(bg, store, job)
			if err == nil {
				time.Sleep(100 * time.Millisecond) // the work, during which the others queue
				err = h.Unlock()
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()
}
