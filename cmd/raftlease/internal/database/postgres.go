package database

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/sqlstore"
)

// postgresDriver is the database/sql name of a driver that wraps pgx and parses connection strings with postgresConfig.
const postgresDriver = "raftlease-postgres"

func init() { sql.Register(postgresDriver, postgresConnector("")) }

// postgresConnector is a connection string. Each connection parses it again, so that a node picks
// up changes to the password file and to certificates.
type postgresConnector string

// Connect implements driver.Connector.
func (c postgresConnector) Connect(ctx context.Context) (driver.Conn, error) {
	config, err := postgresConfig(string(c))
	if err != nil {
		return nil, err
	}
	return stdlib.GetConnector(*config).Connect(ctx)
}

// Driver implements driver.Connector.
func (c postgresConnector) Driver() driver.Driver { return c }

// Open implements driver.Driver.
func (postgresConnector) Open(dsn string) (driver.Conn, error) {
	return postgresConnector(dsn).Connect(context.Background())
}

// OpenConnector implements driver.DriverContext.
func (postgresConnector) OpenConnector(dsn string) (driver.Connector, error) {
	return postgresConnector(dsn), nil
}

// isBehindPooler reports whether conn goes through a connection pooler. It compares the process ID from the handshake
// with the real backend's. A pooler sends an invented ID, because it routes cancel requests itself.
func isBehindPooler(ctx context.Context, conn *pgx.Conn) (bool, error) {
	var pid int64
	err := conn.QueryRow(ctx, "SELECT pg_backend_pid()").Scan(&pid)
	return err == nil && pid != int64(conn.PgConn().PID()), err
}

// DetectPooler reports whether a connection of db goes through a connection pooler. The result is nil for a database
// other than PostgreSQL.
func DetectPooler(ctx context.Context, db *sql.DB) (pooler *bool, err error) {
	c, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	err = c.Raw(func(driverConn any) (err error) {
		if conn, ok := driverConn.(*stdlib.Conn); ok {
			pooler = new(bool)
			*pooler, err = isBehindPooler(ctx, conn.Conn())
		}
		return err
	})
	return pooler, err
}

// listenPostgres returns a listener for the notifications that a release sends. Behind a pooler, the listener stays
// idle, because LISTEN would remain active on a shared server connection. Waiters then rely on polling.
func listenPostgres(dsn string) sqlstore.Listener {
	return func(ctx context.Context, channel string, notify func(string)) error {
		config, err := postgresConfig(dsn)
		if err != nil {
			return err
		}
		conn, err := pgx.ConnectConfig(ctx, config)
		if err != nil {
			return err
		}
		disconnect := func() {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			_ = conn.Close(ending) // it closes the socket even after an error
		}
		defer disconnect()
		switch pooler, err := isBehindPooler(ctx, conn); {
		case err != nil:
			return err
		case pooler:
			disconnect()
			<-ctx.Done() // the store would call this function again if it returned
			return ctx.Err()
		}
		if _, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{channel}.Sanitize()); err != nil {
			return err
		}
		notify("")
		for {
			n, err := conn.WaitForNotification(ctx)
			if err != nil {
				return err
			}
			notify(n.Payload)
		}
	}
}
