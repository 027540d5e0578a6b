package sqltest

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// forEachMySQLKey runs test on the documented table, and on one with a surrogate primary key.
func forEachMySQLKey(t *testing.T, test func(t *testing.T, d database, s lease.Store)) {
	for _, key := range []string{"name", "id"} {
		t.Run("the primary key is "+key, func(t *testing.T) {
			forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
				s := d.newStore(t)
				if key == "id" {
					d.exec(t, "ALTER TABLE "+d.table+" DROP PRIMARY KEY, ADD id int AUTO_INCREMENT PRIMARY KEY, ADD UNIQUE (name)")
				}
				test(t, d, s)
			})
		})
	}
}

// For a statement that names most rows of a small table, the server would scan it, and lock the others until the commit.
func TestMySQL_RunAllLocksNoOtherRow(t *testing.T) {
	forEachMySQLKey(t, func(t *testing.T, d database, s lease.Store) {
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
}

func TestMySQL_RunAllReleasesBesideLockedRows(t *testing.T) {
	forEachMySQLKey(t, func(t *testing.T, d database, s lease.Store) {
		names := numbered("job/", 20)
		var lock *sql.Tx
		must(t, lease.RunAll(bg, s, lease.Job{TTL: time.Hour}, names, func(context.Context, []lease.Grant) error {
			lock = d.lockRow(t, names[1])
			for _, name := range []string{names[2], names[18], names[19]} {
				must(t, errorOf(lock.Exec("UPDATE "+d.table+" SET updated = updated WHERE name = ?", name)))
			}
			return nil
		}))
		if n := d.queryCount(t, "SELECT count(*) FROM "+d.table+" WHERE owner <> ''"); n != 4 {
			t.Errorf("%d leases are held, want only the 4 whose rows are locked", n)
		}
		must(t, lock.Rollback())
	})
}
