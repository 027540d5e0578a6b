package sqltest

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// namesWithoutAPrefix returns 24 names that sort before and after "order/".
func namesWithoutAPrefix() (names []string) {
	for i := range 24 {
		names = append(names, fmt.Sprintf("%c-report", 'a'+i))
	}
	return names
}

// Two replicas run each scheduled time once, and only one of them runs a loop.
func TestRunner_SharesJobsBetweenReplicas(t *testing.T) {
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		ctx, stop := context.WithCancel(bg)
		var replicas sync.WaitGroup
		defer replicas.Wait()
		defer stop()
		var slots sync.Map
		var runs, loops atomic.Int64
		for i := range 2 {
			s := d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{})
			r := jobs.New(s, jobs.Config{Replica: fmt.Sprint(i), TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)})
			for _, name := range namesWithoutAPrefix() {
				r.Cron(name, "0 3 1 6 *", func(context.Context, *jobs.Run) error { return nil })
			}
			r.Cron("tick", "@every 1s", func(_ context.Context, run *jobs.Run) error {
				if _, repeated := slots.LoadOrStore(run.ScheduledAt.Unix(), true); repeated {
					t.Errorf("%v has run twice", run.ScheduledAt)
				}
				runs.Add(1)
				return nil
			})
			r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
				err := run.Checkpoint(ctx, []byte("x"))
				if err == nil && ctx.Err() == nil {
					loops.Add(1)
					<-ctx.Done()
				}
				return err
			})
			replicas.Go(func() {
				if err := r.Run(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		eventually(t, "two runs and a loop", func() bool { return runs.Load() >= 2 && loops.Load() > 0 })
		if n := loops.Load(); n != 1 {
			t.Errorf("%d replicas run the loop", n)
		}
	})
}

// rowsRead returns how many rows the server has read: on PostgreSQL those of d's table, and otherwise all. Only the count of the
// current connection is certain to be complete.
func (d database) rowsRead(t testing.TB) (rows int64) {
	t.Helper()
	if d.dialect.String() == "postgres" {
		d.exec(t, "SELECT pg_stat_force_next_flush()")
		return d.queryCount(t, "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = '"+d.table+"'")
	}
	for _, counter := range []string{"Handler_read_next", "Handler_read_rnd_next"} {
		var n int64
		must(t, d.QueryRowContext(bg, "SHOW GLOBAL STATUS LIKE '"+counter+"'").Scan(&counter, &n))
		rows += n
	}
	return rows
}

// listings returns the reads that a service repeats, by their user.
func listings(s *sqlstore.Store) map[string]func() error {
	lister := jobstore.Lister{Store: s}
	return map[string]func() error{
		"poll":      func() error { return errorOf(lister.Poll(bg, "", namesWithoutAPrefix())) },
		"permits":   func() error { return errorOf(lease.AcquireAny(bg, s, numbered("gpu/slot/", 3), "a", time.Hour)) },
		"shards":    func() error { return errorOf(s.List(bg, "index/")) },
		"jobs.List": func() error { return errorOf(jobs.List(bg, s, "tenant_1/")) },
	}
}

func TestListings_ReadNoOtherRows(t *testing.T) {
	forEachDatabaseIn(t, []string{"postgres", "mariadb", "mysql"}, func(t *testing.T, d database) {
		const others, calls = 10_000, 8 // PostgreSQL changes to a generic plan after five calls
		d.SetMaxOpenConns(1)
		s := d.newStore(t)
		d.insertOldRows(t, "order/", others)
		for name, list := range listings(s) {
			before := d.rowsRead(t)
			for range calls {
				must(t, list())
			}
			if read := d.rowsRead(t) - before; read >= others/2 {
				t.Errorf("%s: %d calls have read %d rows", name, calls, read)
			}
		}
	})
}
