package sqltest

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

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
