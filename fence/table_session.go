package fence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// connect takes a connection from db, and returns it with the error of its first use. The connection is nil if there is none.
// As the methods of sql.DB do, it passes over idle connections that the server has closed, on which nothing was executed.
func connect(ctx context.Context, db *sql.DB, firstUse func(*sql.Conn) error) (*sql.Conn, error) {
	for retries := db.Stats().OpenConnections; ; retries-- {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		err = firstUse(conn)
		if retries == 0 || !isConnectionClosed(err) {
			return conn, err
		}
		_ = conn.Close() // the driver has marked it as bad, so package sql discards it
	}
}

// isConnectionClosed also recognizes the errors of go-mssqldb, which reports only how its read has failed.
func isConnectionClosed(err error) bool {
	network, ok := errors.AsType[*net.OpError](err)
	return errors.Is(err, driver.ErrBadConn) || errors.Is(err, io.EOF) || (ok && !network.Timeout())
}

// session is the transaction of Table.Do, with its connection.
type session struct {
	conn  *sql.Conn
	tx    *sql.Tx
	began time.Time

	rollback  func()      // returns only when the rollback has ended, even if another goroutine has started it
	stopWatch func() bool // keeps the end of the caller's context from starting a rollback

	family      sqlFamily
	waitTimeout int64 // in seconds; the value of MySQL's wait_timeout that close restores, or 0
}

// detachableContext ends when done is closed, and then has the error of its parent.
type detachableContext struct {
	context.Context
	done chan struct{}
}

// Done implements context.Context.
func (c detachableContext) Done() <-chan struct{} { return c.done }

// Err implements context.Context.
func (c detachableContext) Err() error {
	select {
	case <-c.done:
		return c.Context.Err()
	default:
		return nil
	}
}

// beginSession begins a transaction that is rolled back when ctx ends. The caller must call rollback, and then close.
func beginSession(ctx context.Context, db *sql.DB) (s *session, err error) {
	txCtx := detachableContext{ctx, make(chan struct{})}
	s = &session{stopWatch: context.AfterFunc(ctx, func() { close(txCtx.done) })}
	s.conn, err = connect(ctx, db, func(conn *sql.Conn) (err error) {
		s.tx, err = conn.BeginTx(txCtx, nil)
		return err
	})
	if err != nil {
		s.close(ctx)
		return nil, err
	}
	s.began, s.rollback = time.Now(), sync.OnceFunc(func() { _ = s.tx.Rollback() }) // no effect after the commit
	return s, nil
}

// detach keeps database/sql from rolling back the transaction when ctx ends, or returns the error of ctx if that is too late.
//
// A session must call it if it uses its connection after the transaction. database/sql rolls back in a goroutine for which nobody can
// wait, and may then close the connection. Any use of the sql.Conn but Close can panic meanwhile. pgx limits its commit by the context
// of the transaction, so not every session can call it.
func (s *session) detach(ctx context.Context) error {
	stopped := s.stopWatch()
	if !stopped {
		return ctx.Err()
	}
	s.stopWatch = context.AfterFunc(ctx, s.rollback)
	return nil
}

// commit commits the transaction unless ctx has ended.
func (s *session) commit(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if s.family != familySQLite {
		return s.tx.Commit()
	}
	// SQLite keeps a transaction open if its commit finds the file busy, and some drivers then return the connection to the pool
	// as it is. The service's later writes on it would be acknowledged and never committed.
	if err := s.detach(ctx); err != nil {
		return err
	}
	err := s.tx.Commit()
	if err != nil {
		s.rollback()
		_, _ = s.conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK") // fails if the driver has ended the transaction
	}
	return err
}

// close returns the connection to its pool with the settings that it had, or discards it.
func (s *session) close(ctx context.Context) {
	s.stopWatch()
	if s.waitTimeout != 0 {
		if _, err := s.conn.ExecContext(ctx, fmt.Sprintf(setWaitTimeout, s.waitTimeout)); err != nil {
			_ = s.conn.Raw(func(any) error { return driver.ErrBadConn })
		}
	}
	if s.conn != nil {
		_ = s.conn.Close() // fails only if the connection has been discarded
	}
}
