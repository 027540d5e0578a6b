package sqltest

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// manualDSNs has the parameters that the manual gives for each SQLite driver.
var manualDSNs = map[string]string{
	"sqlite":  "?_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)",
	"sqlite3": "?_busy_timeout=5000&_journal_mode=WAL",
}

// Sixteen callers lock different keys until one has had 200 locks. Without turns, some get almost none meanwhile.
func TestSQLite_CallersOfOneStoreTakeTurns(t *testing.T) {
	skipIfShort(t)
	const callers, mostLocks = 16, 200
	for driver, parameters := range manualDSNs {
		t.Run(driver, func(t *testing.T) {
			s, err := sqlstore.Config{CreateTable: true}.Connect(bg, driver, filepath.Join(t.TempDir(), "leases.db")+parameters)
			must(t, err)
			defer s.Close()
			var done atomic.Bool
			names, locks := numbered("order/", callers), make([]int, callers)
			must(t, concurrently(names, func(name string) error {
				defer done.Store(true)
				job, count := lease.Job{Name: name, Logger: slog.New(slog.DiscardHandler)}, &locks[slices.Index(names, name)]
				for ; *count < mostLocks && !done.Load(); *count++ {
					if err := lease.Run(bg, s, job, func(context.Context, lease.Grant) error { return nil }); err != nil {
						return err
					}
				}
				return nil
			}))
			if slices.Min(locks) < mostLocks/4 {
				t.Errorf("the callers had %v locks, want at least %d each", locks, mostLocks/4)
			}
		})
	}
}

// Each commit appends at least one page to the log, which is never reset here.
func TestSQLite_ConcurrentWritesShareCommits(t *testing.T) {
	d := openSQLiteWith(t, "&_pragma=busy_timeout(5000)&_pragma=wal_autocheckpoint(0)&_pragma=synchronous(full)")
	s, names := d.newStore(t), numbered("order/", 200)
	countPages := func() (pages int) {
		must(t, d.QueryRow("PRAGMA wal_checkpoint(PASSIVE)").Scan(new(int), &pages, new(int)))
		d.exec(t, "PRAGMA wal_checkpoint(TRUNCATE)")
		return pages
	}
	grants := make([]lease.Grant, len(names))
	for _, step := range []struct {
		name  string
		write func(i int) error
	}{
		{"Acquire", func(i int) (err error) {
			grants[i], err = s.Acquire(bg, names[i], "a", time.Hour)
			return err
		}},
		{"Renew", func(i int) error { return errorOf(s.Renew(bg, grants[i], 2*time.Hour)) }},
		{"Put", func(i int) error { return s.Put(bg, grants[i], []byte("x")) }},
		{"Release", func(i int) error { return s.Release(bg, grants[i]) }},
	} {
		countPages()
		lock := d.lockRow(t, "") // makes the writes overlap
		time.AfterFunc(100*time.Millisecond, func() { _ = lock.Rollback() })
		must(t, concurrently(names, func(name string) error { return step.write(slices.Index(names, name)) }))
		if pages := countPages(); pages >= len(names) {
			t.Errorf("%d calls of %s have written %d pages, want fewer than one each", len(names), step.name, pages)
		}
	}
}

// The callers give up behind a transaction of the service, which ends afterwards.
func TestSQLite_WritesNothingForCallersThatGaveUp(t *testing.T) {
	forEachDatabaseIn(t, []string{"sqlite", "sqlite in C"}, func(t *testing.T, d database) {
		pool := d.newPool(t)
		s := d.newStoreOnPool(t, pool, sqlstore.Config{})
		kept := acquire(t, s, "kept", "a", time.Hour)
		g, tx := acquire(t, s, "service", "a", time.Minute), d.begin(t)
		must(t, s.Check(bg, tx, g))
		var callers sync.WaitGroup
		for _, name := range numbered("order/", 10) {
			<-time.After(5 * time.Millisecond)
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(bg, 150*time.Millisecond)
				defer cancel()
				_, _ = s.Acquire(ctx, name, "a", time.Minute)
			})
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(bg, 150*time.Millisecond)
				defer cancel()
				_ = s.Put(ctx, kept, []byte(name))
			})
		}
		callers.Wait()
		<-time.After(100 * time.Millisecond)
		must(t, tx.Commit())
		release(t, s, g)
		eventually(t, "the end of all statements", func() bool { return pool.Stats().InUse == 0 })
		if held, err := s.List(bg, "order/"); len(held) > 0 || err != nil {
			t.Errorf("%d leases are held for callers that have given up, error %v", len(held), err)
		}
		if r, err := s.Get(bg, kept.Name); len(r.Data) > 0 || err != nil {
			t.Errorf("the data is %q, error %v, want none from callers that have given up", r.Data, err)
		}
	})
}

// On a file that the service keeps busy, each turn is a long wait. A renewal must not wait for the sum of the earlier ones.
func TestSQLite_RenewalCompetesForABusyFile(t *testing.T) {
	d := openSQLiteWith(t, "&_pragma=busy_timeout(60000)")
	pool := d.newPool(t)
	s := d.newStoreOnPool(t, pool, sqlstore.Config{Timeout: time.Hour})
	loop, job, tx := acquire(t, s, "loop", "a", time.Hour), acquire(t, s, "job", "a", time.Hour), d.begin(t)
	must(t, s.Check(bg, tx, job))
	results := make(chan error, 2)
	go func() { results <- s.Put(bg, loop, []byte("x")) }()
	eventually(t, "a put that waits for the lock", func() bool { return pool.Stats().InUse == 1 })
	go func() { results <- errorOf(s.Renew(bg, job, time.Hour)) }()
	eventually(t, "a renewal that waits beside the put", func() bool { return pool.Stats().InUse >= 2 })
	must(t, errors.Join(tx.Commit(), <-results, <-results))
}
