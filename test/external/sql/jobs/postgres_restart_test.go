package jobs

import (
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
	"github.com/raftlease/raftlease/sqlstore"
)

// The database of a nightly job shuts down as the run starts, and stays down for longer than three quick attempts take.
// The leases are elsewhere, as with Raft, or in that same database.
func TestPostgres_RestartCostsNoRunOfARestartableJob(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a server, and waits for a backoff")
	}
	for name, sharesDatabase := range map[string]bool{"leases elsewhere": false, "leases in the database": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
			defer server.Close()
			ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
			defer stop()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			db, err := sql.Open(server.Driver, server.DSN)
			must(err)
			defer db.Close()
			_, err = db.ExecContext(ctx, "CREATE TABLE reports (night timestamptz)")
			must(err)
			elsewhere := memstore.New()
			defer elsewhere.Close()
			var store jobs.Store = elsewhere
			if sharesDatabase {
				table, err := sqlstore.Config{CreateTable: true}.Connect(ctx, server.Driver, server.DSN)
				must(err)
				defer table.Close()
				store = table
			}

			started, stopped := make(chan struct{}), make(chan struct{})
			markStarted := sync.OnceFunc(func() { close(started) })
			report := func(ctx context.Context, run *jobs.Run) error {
				markStarted()
				<-stopped
				_, err := db.ExecContext(ctx, "INSERT INTO reports VALUES ($1)", run.ScheduledAt)
				return err
			}
			night := time.Now().UTC().Add(5 * time.Second).Truncate(time.Second)
			var replicas sync.WaitGroup
			defer replicas.Wait()
			defer stop()
			for _, replica := range []string{"a", "b", "c"} {
				r := jobs.New(store, jobs.Config{Replica: replica, Logger: slog.New(slog.DiscardHandler)})
				r.Cron("report", night.Format("5 4 15 * * *"), report, jobs.Options{Restartable: true})
				replicas.Go(func() { _ = r.Run(ctx) }) // an error leaves the report unwritten
			}
			select {
			case <-started:
			case <-ctx.Done():
			}
			err = server.Stop()
			close(stopped)
			must(err)
			time.Sleep(6 * time.Second)
			must(server.Start())

			var status jobs.Status
			for status.Counts.Succeeded == 0 && status.State != jobs.StateFailed && ctx.Err() == nil {
				time.Sleep(200 * time.Millisecond)
				status, _ = jobs.Get(ctx, store, "report") // fails on a connection from before the restart
			}
			var reports int
			must(db.QueryRow("SELECT count(*) FROM reports WHERE night = $1", night).Scan(&reports))
			if reports != 1 || len(status.Problems) > 0 || status.LastFailure == nil {
				t.Errorf("got %d reports, want one after a failure: %+v", reports, status)
			}
			t.Logf("%+v after %v", status.Counts, time.Since(night).Round(time.Second))
		})
	}
}
