package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// verdict is what an error of the database means for one statement.
type verdict int

const (
	unclear verdict = iota // the statement may have been carried out
	undone                 // it was not
	repeat                 // it was not, and will be if it is repeated: a dead-lock, a busy database
	exists                 // it was not, since somebody else was faster
)

// effect says what a statement would do if it were carried out unnoticed.
type effect bool

const (
	reads  effect = false // nothing that a caller could mind
	writes effect = true
)

// errSlow is the cause with which Config.Timeout ends a statement.
var errSlow = errors.New("it took longer than Config.Timeout, with the wait for a connection and for locks")

// notSent is an error of a statement that never left this process.
type notSent struct {
	error
	dead bool // the connection was found dead, and another one may be better
}

// Unwrap returns the cause.
func (e notSent) Unwrap() error { return e.error }

// call is one call of a caller's, with all its statements. It is for one goroutine.
type call struct {
	*Store
	// doubt says that a change may have been carried out although it was repeated: some
	// drivers say driver.ErrBadConn, which means that nothing was sent, also when the
	// answer was lost (lib/pq). The repetition tells; without one nobody knows (G6).
	doubt bool
}

// retry makes attempts until one needs no repetition (case 24): after
// dead-locks, serialisation failures, a busy database and dead connections. It
// gives up when ctx ends. The error is ErrUnavailable or ErrUnknownOutcome.
func (c *call) retry(ctx context.Context, e effect, attempt func(ctx context.Context) error) error {
	var last error
	for p := (pause{}); ; p.wait(ctx) {
		err := c.attempt(ctx, attempt)
		if err == nil {
			return nil
		}
		v := c.verdict(err)
		if e == writes && (v == unclear || v == repeat && errors.Is(err, driver.ErrBadConn) && !errors.As(err, new(notSent))) {
			c.doubt = true
		}
		if v == repeat && ctx.Err() == nil {
			last = err
			continue
		}
		if last != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w, after %w", err, last)
		}
		if c.doubt {
			return wrapped(ctx, lease.ErrUnknownOutcome, err)
		}
		return wrapped(ctx, lease.ErrUnavailable, err)
	}
}

func (s *Store) attempt(ctx context.Context, attempt func(ctx context.Context) error) error {
	if ctx.Err() != nil {
		return notSent{error: context.Cause(ctx)}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.config.Timeout, errSlow)
	defer cancel()
	err := attempt(ctx)
	if err != nil && context.Cause(ctx) == errSlow {
		return fmt.Errorf("%w: %w", errSlow, err) // drivers say no more than that a deadline passed
	}
	return err
}

// verdict judges an error that may be one of this process's own.
func (s *Store) verdict(err error) verdict {
	var unsent notSent
	var safe interface{ SafeToRetry() bool } // pgx, which has sent nothing then
	switch {
	case err == nil:
		return undone
	case errors.As(err, &unsent):
		if unsent.dead || s.dialect.judge(err) == repeat { // opening a connection to SQLite may find it busy
			return repeat
		}
		return undone
	case errors.Is(err, driver.ErrBadConn):
		return repeat
	case errors.As(err, &safe) && safe.SafeToRetry():
		return repeat
	}
	return s.dialect.judge(err)
}

// wrapped adds kind to err, and the reason for which ctx ended.
func wrapped(ctx context.Context, kind, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Errorf("%w: %w: %w", kind, cause, err)
	}
	return fmt.Errorf("%w: %w", kind, err)
}

// row runs a statement on a connection of its own and scans its one row, if
// there is one, to the destinations. It reads to the end of the answer, since
// the error of a commit comes last.
func (s *Store) row(ctx context.Context, text string, args []any, to ...any) (found bool, err error) {
	err = s.rows(ctx, text, args, func(scan func(to ...any) error) error {
		found = true
		return scan(to...)
	})
	return found && err == nil, err
}

// rows runs a statement on a connection of its own and calls each for its rows.
func (s *Store) rows(ctx context.Context, text string, args []any, each func(scan func(to ...any) error) error) error {
	return s.session(ctx, func(in session) error { return s.query(ctx, in, text, args, each) })
}

func (s *Store) query(ctx context.Context, in session, text string, args []any, each func(scan func(to ...any) error) error) error {
	if s.dialect.unnumbered {
		text, args = inOrder(text, args)
	}
	rows, err := in.QueryContext(ctx, text, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := each(rows.Scan); err != nil {
			return err
		}
	}
	return errors.Join(rows.Err(), rows.Close())
}

// exec runs a statement that returns no rows.
func (s *Store) exec(ctx context.Context, text string, args ...any) (r sql.Result, err error) {
	if s.dialect.unnumbered {
		text, args = inOrder(text, args)
	}
	err = s.session(ctx, func(in session) (err error) {
		r, err = in.ExecContext(ctx, text, args...)
		return err
	})
	return r, err
}

// token runs a change, and returns the token of the record if it was changed.
func (s *Store) token(ctx context.Context, text string, args []any) (token int64, done bool, err error) {
	err = s.session(ctx, func(in session) (err error) {
		token, done, err = s.tokenIn(ctx, in, text, args)
		return err
	})
	return token, done && err == nil, err
}

// tokenIn is token in a session that is there.
func (s *Store) tokenIn(ctx context.Context, in session, text string, args []any) (token int64, done bool, err error) {
	if !s.dialect.unnumbered {
		err = s.query(ctx, in, text, args, func(scan func(to ...any) error) error {
			done = true
			return scan(&token)
		})
		return token, done, err
	}
	text, args = inOrder(text, args)
	r, err := in.ExecContext(ctx, text, args...)
	if err != nil {
		return 0, false, err
	}
	token, err = r.LastInsertId()
	return token, token != 0, err
}

// session is what a statement runs in.
type session interface {
	QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error)
	ExecContext(ctx context.Context, text string, args ...any) (sql.Result, error)
}

// session calls do with a connection on which one statement is a transaction.
func (s *Store) session(ctx context.Context, do func(in session) error) error {
	c, err := s.db.Conn(ctx)
	if err != nil {
		return notSent{error: err}
	}
	defer c.Close()
	alone := true
	if s.dialect.unnumbered {
		if err := c.QueryRowContext(ctx, "SELECT @@autocommit").Scan(&alone); err != nil {
			return before(err)
		}
	}
	if alone {
		return do(c)
	}
	return transaction(ctx, c, do)
}

// transaction calls do and commits what it did, unless that returns an error.
func transaction(ctx context.Context, c interface {
	BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error)
}, do func(in session) error) error {
	tx, err := c.BeginTx(ctx, nil)
	if err != nil {
		return before(err)
	}
	defer tx.Rollback() // no effect after the commit
	if err := do(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// before is an error of what comes before the statement that matters.
func before(err error) error { return notSent{err, errors.Is(err, driver.ErrBadConn)} }

// Bounds of the pauses between attempts. Jitter keeps those apart that met.
const (
	minPause = time.Millisecond
	maxPause = 64 * time.Millisecond
)

// pause grows from attempt to attempt. The zero value is ready to use.
type pause struct{ next time.Duration }

// wait returns after a while, or earlier when ctx ends.
func (p *pause) wait(ctx context.Context) {
	p.next = min(max(2*p.next, minPause), maxPause)
	sleep(ctx, rand.N(p.next)+1)
}

// sleep returns after d, or earlier when ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
