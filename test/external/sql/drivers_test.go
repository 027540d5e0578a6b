package sqltest

import (
	"context"
	"database/sql"
	"net"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"

	"github.com/raftlease/raftlease/sqlstore"
)

// forEachPostgresDriver runs a test with pgx and with lib/pq, which differ when a connection fails.
func forEachPostgresDriver(t *testing.T, test func(t *testing.T, d database)) {
	for name, driver := range map[string]string{"pgx": "pgx", "pq": "postgres"} {
		t.Run(name, func(t *testing.T) { test(t, open(t, sqlstore.Postgres, driver, postgresDSN(t), uniqueTable())) })
	}
}

// dialFunc opens the connections of either driver. Its methods are those that lib/pq needs.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

func (f dialFunc) Dial(network, address string) (net.Conn, error) { return f(bg, network, address) }

func (f dialFunc) DialTimeout(network, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(bg, timeout)
	defer cancel()
	return f(ctx, network, address)
}

// newPoolWithDialer returns another pool of d's PostgreSQL driver, which connects through dial.
func (d database) newPoolWithDialer(t testing.TB, dial dialFunc) (pool *sql.DB) {
	if d.driver == "pgx" {
		config, err := pgx.ParseConfig(d.dsn)
		must(t, err)
		config.DialFunc = (func(context.Context, string, string) (net.Conn, error))(dial)
		pool = stdlib.OpenDB(*config)
	} else {
		connector, err := pq.NewConnector(d.dsn)
		must(t, err)
		connector.Dialer(dial)
		pool = sql.OpenDB(connector)
	}
	t.Cleanup(func() { pool.Close() })
	return pool
}
