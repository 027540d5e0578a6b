package sqltest

import (
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// A hundred runs of cron jobs share a pool of 25 idle connections, and every write starts to take seconds. No run loses its
// lease. Whether a call finds the pool full depends on how far apart the runs started, so package sqlstore tests that in virtual time.
func TestBatch_SlowCommitsCostNoLease(t *testing.T) {
	t.Parallel()
	const poolSize = 25
	d := openPostgres(t)
	pool := d.newPool(t)
	pool.SetMaxOpenConns(poolSize)
	pool.SetMaxIdleConns(poolSize)
	store := jobstore.Batching(d.newStoreOnPool(t, pool, sqlstore.Config{}))
	names := numbered("job/", 100)
	var started, runs sync.WaitGroup
	defer runs.Wait()
	finished, finish := context.WithCancel(bg)
	defer finish()
	started.Add(len(names))
	runs.Go(func() {
		err := concurrently(names, func(name string) error {
			noteStart := sync.OnceFunc(started.Done)
			defer noteStart()
			job := lease.Job{Name: name, NoWait: true, Logger: slog.New(slog.DiscardHandler)}
			return lease.Run(bg, store, job, func(ctx context.Context, _ lease.Grant) error {
				noteStart()
				<-finished.Done()
				return context.Cause(ctx)
			})
		})
		if err != nil {
			t.Error(err)
		}
	})
	started.Wait()

	var idle []*sql.Conn
	for range poolSize {
		c, err := pool.Conn(bg)
		must(t, err)
		idle = append(idle, c)
	}
	for _, c := range idle {
		must(t, c.Close())
	}
	d.exec(t, "CREATE FUNCTION "+d.table+"_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(2.5); RETURN NULL; END $$")
	d.exec(t, "CREATE TRIGGER t AFTER UPDATE ON "+d.table+" FOR EACH STATEMENT EXECUTE FUNCTION "+d.table+"_f()")
	<-time.After(lease.DefaultTTL + time.Second)
	d.exec(t, "CREATE OR REPLACE FUNCTION "+d.table+"_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$")
}
