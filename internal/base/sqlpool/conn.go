package sqlpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"time"
)

// Conn is a connection of the pool while one session uses it.
type Conn struct {
	Session
	ticket *ticket   // nil unless the session is watched
	row    string    // see lockedRow
	share  *rowShare // nil unless the session counts against the share of its row
	began  time.Time // when the session got its ticket
	active time.Time // began, or the end of its wait for a full pool
	broken bool      // the connection must not be reused

	// An abandoned call may still set these. Read them only after it has returned.
	conn *sql.Conn
	tx   *sql.Tx
}

// Discard makes [Pool.Return] close the connection instead of reusing it.
func (c *Conn) Discard() { c.broken = true }

// Begin starts a transaction, which database/sql rolls back when txCtx ends. ctx limits the call.
func (c *Conn) Begin(ctx, txCtx context.Context) (Session, error) {
	return awaitDriver(ctx, c.watch, func() (_ Session, err error) {
		c.tx, err = c.conn.BeginTx(txCtx, nil)
		return Session{c.tx, c.watch}, err
	})
}

// Commit commits the transaction of Begin.
func (c *Conn) Commit(ctx context.Context) error { return c.watch.await(ctx, c.tx.Commit) }

// Rollback rolls back the transaction of Begin. If that fails, database/sql closes the connection.
func (c *Conn) Rollback(ctx context.Context) { _ = c.watch.await(ctx, c.tx.Rollback) }

// newWatch returns the driverWatch for a session, which is nil once the driver is known to keep its deadlines.
func (p *Pool) newWatch() *driverWatch {
	if p.punctual.Load() {
		return nil
	}
	return new(driverWatch)
}

// openConnection takes a connection from the pool for c.
func (p *Pool) openConnection(ctx context.Context, c *Conn) (err error) {
	var poolWasFull bool
	if c.watch != nil {
		c.ticket, err = p.gate.enter(ctx)
		if err != nil {
			return err
		}
		c.began = time.Now()
		c.active = c.began
		pool := p.db.Stats()
		poolWasFull = pool.MaxOpenConnections > 0 && pool.InUse >= pool.MaxOpenConnections
	}
	err = c.watch.await(ctx, func() (err error) {
		if c.ticket != nil && c.ticket.probes != nil {
			p.closeIdleConnections(ctx)
		}
		c.conn, err = p.db.Conn(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if poolWasFull { // a long wait for a busy pool is no sign of an outage
		c.active = time.Now()
	}
	if c.watch != nil && isPunctual(c.conn) {
		p.punctual.Store(true)
	}
	c.on = c.conn
	return nil
}

// closeIdleConnections makes the next call open a new connection. If one connection has gone silent, the idle ones probably
// have too, and each would hang with another call.
//
// That includes a connection that an abandoned probe has opened late, so calls with less time than a connect takes cannot end an
// outage. If they used it, they would hang behind a pooler without a server, and take the connections that urgent calls need.
func (p *Pool) closeIdleConnections(ctx context.Context) {
	for left := p.db.Stats().Idle; left > 0 && p.db.Stats().Idle > 0; left-- {
		c, err := p.db.Conn(ctx)
		if err != nil {
			return
		}
		discardConnection(c)
	}
}

// closeConnection returns the connection of c to the pool. If a call hangs on it, a goroutine does that when the call returns.
// Pool.Close does not wait for that goroutine.
func (p *Pool) closeConnection(ctx context.Context, c *Conn) {
	if c.watch == nil {
		c.close()
		return
	}
	if c.ticket == nil {
		p.leaveShare(c, false)
		return
	}
	if c.watch.await(ctx, c.close) == nil {
		if ctx.Err() == nil {
			p.blocked.clear(c.row)
		}
		p.gate.leave(c.ticket, ctx.Err() == nil)
		p.leaveShare(c, ctx.Err() == nil && c.on != nil)
		return
	}
	p.ownPool.countHanging(1)
	rowReturned := p.blameRow(c)
	p.hangInShare(c)
	mayBeSilent, untilSilent := !p.config.Embedded, minHangTime-time.Since(c.active)
	if mayBeSilent && untilSilent <= 0 { // before the caller can retry
		p.gate.abandon(c.ticket)
	}
	go func() {
		if mayBeSilent && untilSilent > 0 {
			select {
			case <-c.watch.abandoned:
			case <-time.After(untilSilent):
				p.gate.abandon(c.ticket)
			}
		}
		<-c.watch.abandoned
		c.close()
		rowReturned()
		p.leaveShare(c, false)
		p.ownPool.countHanging(-1)
		p.gate.leave(c.ticket, false)
	}()
}

// close ends the transaction and gives up the connection, as far as they exist. It is idempotent and returns nil.
func (c *Conn) close() error {
	if c.tx != nil {
		_ = c.tx.Rollback() // no effect after the commit
	}
	switch {
	case c.conn == nil:
	case c.broken:
		discardConnection(c.conn)
	default:
		_ = c.conn.Close()
	}
	return nil
}

// discardConnection makes database/sql close c instead of reusing it.
func discardConnection(c *sql.Conn) { _ = c.Raw(func(any) error { return driver.ErrBadConn }) }
