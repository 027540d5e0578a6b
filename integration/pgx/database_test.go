package pgxfence_test

import (
	"context"
	"crypto/rand"
	"log"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

var (
	bg         = context.Background()
	eventually = poll.Every(5*time.Millisecond, time.Minute)
)

// server is shared by all tests, and is nil until one needs it.
var server *servers.Server

var startServer = sync.OnceValues(func() (_ *servers.Server, err error) {
	server, err = servers.Postgres("fsync=off")
	return server, err
})

func TestMain(m *testing.M) {
	m.Run()
	if server != nil {
		if err := server.Close(); err != nil {
			log.Fatal(err)
		}
	}
}

// newDatabase returns a pool for a new schema, which has the table marks and a table with one open order.
func newDatabase(t *testing.T, settings ...string) *pgxpool.Pool {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: starts PostgreSQL")
	}
	schema := "test_" + strings.ToLower(rand.Text())
	dsn := servers.Require(t, startServer).DSN + " pool_max_conns=16 search_path=" + schema + " " + strings.Join(settings, " ")
	pool, err := pgxpool.New(bg, dsn)
	must(t, err)
	t.Cleanup(pool.Close)
	for _, text := range []string{"CREATE SCHEMA " + schema, marks.Create(), "CREATE TABLE orders AS SELECT 'open' AS state"} {
		_, err := pool.Exec(bg, text)
		must(t, err)
	}
	return pool
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
