package sqlpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"
	"time"
)

// OpenDB is [sql.Open] with a time limit for the connects that have no deadline. database/sql makes those for waiting calls, one
// after another, so a single one that gets no response would stop the pool, with any driver.
func OpenDB(driverName, dsn string, connectTimeout time.Duration) (*sql.DB, error) {
	db, err := sql.Open(driverName, dsn) // the only way to look up a driver
	if err != nil {
		return nil, err
	}
	_ = db.Close() // it has no connection yet
	var connector driver.Connector = dsnConnector{db.Driver(), dsn}
	if opener, ok := db.Driver().(driver.DriverContext); ok {
		connector, err = opener.OpenConnector(dsn)
		if err != nil {
			return nil, err
		}
	}
	return sql.OpenDB(timedConnector{connector, connectTimeout}), nil
}

// dsnConnector is the connector of a driver that has none.
type dsnConnector struct {
	driver driver.Driver
	dsn    string
}

// Driver implements driver.Connector.
func (c dsnConnector) Driver() driver.Driver { return c.driver }

// Connect implements driver.Connector.
func (c dsnConnector) Connect(context.Context) (driver.Conn, error) { return c.driver.Open(c.dsn) }

// timedConnector limits the connects that have no deadline, even if the driver ignores its context.
type timedConnector struct {
	driver.Connector
	timeout time.Duration
}

// Connect implements driver.Connector.
func (c timedConnector) Connect(ctx context.Context) (driver.Conn, error) {
	if _, ok := ctx.Deadline(); ok {
		return c.Connector.Connect(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var conn driver.Conn
	var w driverWatch
	var connectErr error
	err := w.await(ctx, func() error {
		conn, connectErr = c.Connector.Connect(ctx)
		return connectErr
	})
	if w.abandoned == nil {
		return conn, err
	}
	go func() { // nobody can wait for a driver that hangs
		<-w.abandoned
		if connectErr == nil {
			_ = conn.Close()
		}
	}()
	return nil, fmt.Errorf("connect: %w", err)
}

// Close closes the driver's connector, as sql.DB.Close would.
func (c timedConnector) Close() error {
	if closer, ok := c.Connector.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}
