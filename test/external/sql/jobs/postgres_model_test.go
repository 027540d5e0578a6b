package jobs

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/internal/testkit/jobmodel"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/sqlstore"
)

// virtualClock connects to PostgreSQL, and makes its statements read the time of the bubble instead of the server's. That time
// stands still while a statement is in flight.
type virtualClock struct {
	driver.Connector
	batchWrites *atomic.Int64
}

func (v virtualClock) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := v.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return virtualClockConn{c.(*stdlib.Conn), v.batchWrites}, nil
}

type virtualClockConn struct {
	*stdlib.Conn
	batchWrites *atomic.Int64
}

// ResetSession omits the ping that pgx sends after a second of virtual time.
func (virtualClockConn) ResetSession(context.Context) error { return nil }

func (c virtualClockConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if strings.Contains(text, "SKIP LOCKED") {
		c.batchWrites.Add(1)
	}
	if strings.Contains(text, "clock_timestamp()") {
		args = append(args, driver.NamedValue{Ordinal: len(args) + 1, Value: time.Now()})
		text = strings.ReplaceAll(text, "clock_timestamp()", fmt.Sprintf("$%d::timestamptz", len(args)))
	}
	return c.Conn.QueryContext(context.WithoutCancel(ctx), text, args) // pgx would end a canceled statement with real deadlines
}

// onPostgres calls f with a store on PostgreSQL, in a new bubble. Only there do the runners share statements.
func onPostgres(t *testing.T, f func(t *testing.T, seed uint64, store jobs.Store)) {
	if testing.Short() {
		t.Skip("slow: starts a server")
	}
	server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	defer server.Close()
	config, err := pgx.ParseConfig(server.DSN)
	if err != nil {
		t.Fatal(err)
	}
	t.Run("postgres", func(t *testing.T) { // returns after its parallel subtests
		jobmodel.ForSeeds(t, 1, func(t *testing.T, seed uint64) {
			synctest.Test(t, func(t *testing.T) {
				var batchWrites atomic.Int64
				db := sql.OpenDB(virtualClock{stdlib.GetConnector(*config), &batchWrites})
				defer db.Close()
				db.SetMaxIdleConns(16)
				store, err := sqlstore.Config{Table: fmt.Sprint("leases_", seed)}.Open(db, sqlstore.Postgres)
				if err != nil {
					t.Fatal(err)
				}
				defer store.Close()
				if err := store.Migrate(t.Context()); err != nil {
					t.Fatal(err)
				}
				f(t, seed, store)
				if batchWrites.Load() == 0 {
					t.Error("the runners sent no batch")
				}
			})
		})
	})
}

func TestModel_Postgres(t *testing.T) {
	onPostgres(t, func(t *testing.T, seed uint64, store jobs.Store) { jobmodel.Run(t, seed, 1, store, nil) })
}

func TestTenants_Postgres(t *testing.T) {
	onPostgres(t, func(t *testing.T, seed uint64, store jobs.Store) { jobmodel.RunTenants(t, seed, 8, store, false) })
}
