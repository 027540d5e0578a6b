package sqltest

import (
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/test/servers"
)

// thePostgres is started for the first test that asks.
var thePostgres = once(func() (*servers.Server, error) {
	return servers.Postgres("fsync=off", "deadlock_timeout=100ms")
})

// postgresDSN is that of the private server.
func postgresDSN(t testing.TB) string {
	t.Helper()
	slow(t)
	return servers.Require(t, thePostgres).DSN
}
