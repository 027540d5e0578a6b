package sqltest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// listening returns a store that hears of releases, on connections of its own.
func (d database) listening(t testing.TB) *sqlstore.Store {
	t.Helper()
	d.store(t)
	return d.on(t, d.again(t), sqlstore.Config{Listen: listenBy(d.dsn)})
}

// listeners is the number of connections that listen to d's channel.
func (d database) listeners(t testing.TB) int64 {
	t.Helper()
	return d.count(t, "SELECT count(*) FROM pg_stat_activity WHERE query = 'LISTEN \""+d.table+"\"'")
}

// hinted waits for a hint.
func hinted(t testing.TB, what string, hint <-chan struct{}) {
	t.Helper()
	select {
	case <-hint:
	case <-time.After(time.Minute):
		t.Fatalf("no hint: %s", what)
	}
}

func unhinted(t testing.TB, what string, hint <-chan struct{}) {
	t.Helper()
	select {
	case <-hint:
		t.Errorf("a hint: %s", what)
	default:
	}
}

// Who waits in one process hears of a release in another; what releases nothing
// is not told.
func TestListen_Releases(t *testing.T) {
	d := onPostgres(t)
	here, there := d.listening(t), d.listening(t)
	const name, other = `it's "näme" \x`, "other"
	waits, stop := here.Released(name)
	defer stop()
	hinted(t, "it listens", waits)
	old := acquire(t, there, name, "a", time.Minute)
	release(t, there, old)
	hinted(t, "a release", waits)
	g := acquire(t, there, name, "b", time.Minute)
	release(t, there, old)
	if _, err := there.Renew(bg, g, time.Minute); err != nil {
		t.Fatal(err)
	}
	others, stopOthers := here.Released(other)
	defer stopOthers()
	hinted(t, "it comes late", others)
	release(t, there, acquire(t, there, other, "a", time.Minute))
	hinted(t, "another release", others) // and what was told before that has come
	unhinted(t, "of a name that is held", waits)
	if n := d.listeners(t); n != 1 {
		t.Errorf("%d connections listen, want one for all that wait", n)
	}
}

// A connection that is cut is made anew, and then whoever waits asks again.
func TestListen_ConnectionIsCut(t *testing.T) {
	d := onPostgres(t)
	s := d.listening(t)
	waits, stop := s.Released("job")
	hinted(t, "it listens", waits)
	for range 3 {
		if n := d.count(t, "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE query = 'LISTEN \""+d.table+"\"'"); n != 1 {
			t.Fatalf("%d connections listened", n)
		}
		hinted(t, "it listens again", waits)
	}
	stop()
	for d.listeners(t) > 0 { // the test's own time bounds this
	}
}

// From a release until a job begins that waits: with notifications, and when it
// asks now and then.
func BenchmarkStore_HandOver(b *testing.B) {
	for _, notified := range []bool{true, false} {
		b.Run(fmt.Sprint("notified ", notified), func(b *testing.B) {
			d := onPostgres(b)
			s := d.listening(b)
			if !notified {
				s = d.on(b, d.again(b), sqlstore.Config{})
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
					done <- lease.Run(bg, s, job, func(context.Context, lease.Grant) error { began <- time.Now(); return nil })
				}()
				<-waiting
				for notified && d.listeners(b) == 0 {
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
