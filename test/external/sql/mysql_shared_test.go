package sqltest

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// A shared statement frees only the grants that it names, and a locked row delays no other.
func TestMySQL_SharedReleases(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		s, _ := d.connectToMySQL(t, "&sql_safe_updates=1")
		names := numbered("job/", 20)
		grants, err := s.AcquireAll(bg, names, "a", time.Hour)
		must(t, err)
		release(t, s, grants[0])
		successor := acquire(t, s, names[0], "a", time.Hour)
		lock := d.lockRow(t, names[1])
		for _, name := range names[2:4] { // more rows than there are single statements after a failed batch
			must(t, errorOf(lock.Exec("UPDATE "+d.table+" SET updated = updated WHERE name = ?", name)))
		}
		released := make(chan error, 1)
		go func() {
			released <- concurrently(names, func(name string) error { return s.Release(batching, grants[slices.Index(names, name)]) })
		}()
		held := "SELECT count(*) FROM " + d.table + " WHERE owner <> ''"
		eventually(t, "the release of the rows without a lock", func() bool { return d.queryCount(t, held) == 4 })
		must(t, errors.Join(lock.Rollback(), <-released, errorOf(s.Renew(bg, successor, time.Hour))))
		if n := d.queryCount(t, held); n != 1 {
			t.Errorf("%d leases are held, want only the successor's", n)
		}
	})
}

// G1 and G2: the insert counts as a first grant, and yields to everything that happens after its read.
func TestTryCreate_ActsAsAFirstGrant(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		s := d.newStoreWithConfig(t, sqlstore.Config{Limits: lease.Limits{MinTTL: time.Millisecond}})
		check := func(name string, ttl time.Duration, want bool, meanwhile func()) lease.Record {
			t.Helper()
			done, err := rowdata.For(s).TryCreate(bg, name, ttl, func([]byte) ([]byte, error) {
				meanwhile()
				return []byte("x\x00\xff"), nil
			})
			must(t, err)
			r, err := jobstore.GetLease(bg, s, name)
			must(t, err)
			if done != want || (string(r.Data) == "x\x00\xff") != want {
				t.Fatalf("%s: done is %t and the data %q, want %t", name, done, r.Data, want)
			}
			return r
		}
		earlier := acquire(t, s, "deleted", "a", time.Hour)
		d.exec(t, "DELETE FROM "+d.table)
		created := lease.Grant{Name: "deleted", Token: check("deleted", time.Hour, true, func() {}).DataToken}
		checkTokenIncreased(t, created, earlier)
		checkTokenIncreased(t, acquire(t, s, "deleted", "b", time.Hour), created)

		release(t, s, acquire(t, s, "released", "a", time.Hour))
		check("released", time.Hour, false, func() {})
		check("a grant comes between", time.Hour, false, func() { acquire(t, s, "a grant comes between", "a", time.Hour) })
		check("late", time.Millisecond, false, func() { d.exec(t, "DO 0") })
		check("without a key", time.Hour, false, func() { d.replaceWithCopy(t, d.table) })
	})
}

// A trigger sees the time at which its statement began, so each distinct time is a commit.
func TestMySQL_RunAllSharesItsReleases(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		s, log := d.newStore(t), d.table+"_log"
		d.exec(t, "CREATE TABLE "+log+" (began datetime(6))")
		d.exec(t, "CREATE TRIGGER "+log+" AFTER UPDATE ON "+d.table+" FOR EACH ROW INSERT INTO "+log+" VALUES (NOW(6))")
		job := lease.Job{TTL: time.Hour, ReleaseTimeout: waitTimeout}
		must(t, lease.RunAll(bg, s, job, lease.Numbered(lease.MaxNames), func(context.Context, []lease.Grant) error { return nil }))
		releases, commits := d.queryCount(t, "SELECT count(*) FROM "+log), d.queryCount(t, "SELECT count(DISTINCT began) FROM "+log)
		t.Logf("%d releases in %d commits", releases, commits)
		if releases != lease.MaxNames || commits > releases/2 {
			t.Errorf("want %d releases in at most half as many commits", lease.MaxNames)
		}
	})
}

// A job needs three reads and one insert. The rest is for the connections, their prepared statements and the polls.
func TestMySQL_FirstStartOfARunner(t *testing.T) {
	const count = 300
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		s, trips := d.connectToMySQL(t, "")
		r := jobs.New(s, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		for _, name := range numbered("job/", count) {
			r.Cron(name, "0 3 1 6 *", func(context.Context, *jobs.Run) error { return nil })
		}
		ctx, stop := context.WithCancel(bg)
		defer stop()
		trips.Store(0)
		stopped := make(chan error, 1)
		go func() { stopped <- r.Run(ctx) }()
		eventually(t, "all records", func() bool { return d.queryCount(t, "SELECT count(*) FROM "+d.table+" WHERE data_token > 0") == count })
		perJob := float64(trips.Load()) / count
		t.Logf("%.1f round trips for each job", perJob)
		if perJob > 7 {
			t.Error("want about 4")
		}
		stop()
		must(t, <-stopped)
	})
}

// The server would scan a small table whose rows mostly belong to the batch, and lock the others until the commit.
func TestMySQL_SharedReleasesLockNoOtherRow(t *testing.T) {
	for _, key := range []string{"name", "id"} {
		t.Run("the primary key is "+key, func(t *testing.T) {
			forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
				s := d.newStore(t)
				if key == "id" {
					d.exec(t, "ALTER TABLE "+d.table+" DROP PRIMARY KEY, ADD id int AUTO_INCREMENT PRIMARY KEY, ADD UNIQUE (name)")
				}
				d.exec(t, "CREATE TRIGGER "+d.table+"_slow AFTER UPDATE ON "+d.table+" FOR EACH ROW DO SLEEP(0.01)")
				acquire(t, s, "unrelated", "other", time.Hour)
				job, working, returned := lease.Job{TTL: time.Hour, ReleaseTimeout: waitTimeout}, make(chan struct{}), make(chan error, 1)
				go func() {
					returned <- lease.RunAll(bg, s, job, numbered("job/", 20), func(context.Context, []lease.Grant) error {
						close(working)
						return nil
					})
				}()
				<-working
				var lockErr error
				eventually(t, "the end of RunAll", func() bool {
					_, err := d.DB.Exec("SELECT 1 FROM " + d.table + " WHERE name = 'unrelated' FOR UPDATE NOWAIT")
					lockErr = cmp.Or(lockErr, err)
					return len(returned) > 0
				})
				must(t, errors.Join(lockErr, <-returned))
				if n := d.queryCount(t, "SELECT count(*) FROM "+d.table+" WHERE owner <> ''"); n != 1 {
					t.Errorf("%d leases are held, want only the unrelated one", n)
				}
			})
		})
	}
}
