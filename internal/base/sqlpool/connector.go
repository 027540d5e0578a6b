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
//
// Only a store may use the pool, because it keeps state in the sessions of MySQL and MariaDB; see mysqlConn.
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
	return sql.OpenDB(timedConnector{connector, connectTimeout, make(chan driver.Conn)}), nil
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

// lateConnectLimit is how long a connect may go on after its timeout. It covers the two minutes in which TCP tries a silent host.
// At one connect per timeout of 10 s, a server that resumes after a long freeze can briefly get about 20 late connections from
// each replica. With the pool, that makes about 36, or 52 if calls also hang in the driver.
const lateConnectLimit = 3 * time.Minute

// timedConnector limits the wait for connects that have no deadline, even if the driver ignores its context. The connect itself
// goes on and can serve a later wait, because every connect may be that slow, as when the first of two hosts is silent.
type timedConnector struct {
	driver.Connector
	timeout time.Duration
	opened  chan driver.Conn // unbuffered; passes a connection to whichever call waits
}

// Connect implements driver.Connector.
func (c timedConnector) Connect(ctx context.Context) (driver.Conn, error) {
	if _, ok := ctx.Deadline(); ok {
		return c.open(ctx)
	}
	failed := make(chan error, 1)
	go c.offer(ctx, failed) // nobody can wait for a driver that hangs
	wait, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	select {
	case conn := <-c.opened:
		return conn, nil
	case err := <-failed:
		return nil, err
	case <-wait.Done():
		return nil, fmt.Errorf("connect: %w", wait.Err())
	}
}

func (c timedConnector) open(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return connectMySQL(ctx, conn)
}

// offer connects, and closes the connection unless a call takes it within a second.
func (c timedConnector) offer(ctx context.Context, failed chan<- error) {
	ctx, cancel := context.WithDeadline(ctx, time.Now().Add(c.timeout).Add(lateConnectLimit))
	defer cancel()
	conn, err := c.open(ctx)
	if err != nil {
		failed <- err
		return
	}
	select {
	case c.opened <- conn:
		return
	case <-ctx.Done():
	case <-time.After(time.Second):
	}
	_ = conn.Close() // it was never used
}

// Close closes the driver's connector, as sql.DB.Close would.
func (c timedConnector) Close() error {
	if closer, ok := c.Connector.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}
