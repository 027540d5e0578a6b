package sqltest

import (
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// sharedPostgres is started by the first test that needs it.
var sharedPostgres = startOnce(func() (*servers.Server, error) {
	return servers.Postgres("fsync=off", "deadlock_timeout=100ms")
})

// postgresDSN returns the DSN of the private server.
func postgresDSN(t testing.TB) string {
	t.Helper()
	skipIfShort(t)
	return servers.Require(t, sharedPostgres).DSN
}
