package sqlstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// verdict is what a database error means for the statement that failed.
type verdict int

const (
	unclear  verdict = iota // the statement may have been executed
	undone                  // it was not executed
	repeat                  // it was not executed, and a retry can succeed: a deadlock, a busy database
	exists                  // it was not executed, because the row or table already exists
	readOnly                // it was not executed, because this server accepts no writes
)

// effect says whether it matters to the caller that a statement was executed unnoticed.
type effect bool

const (
	reads  effect = false
	writes effect = true
)

var (
	// errSlow is the cause with which Config.Timeout ends a statement.
	errSlow = errors.New("exceeded Config.Timeout, which includes the wait for a connection and for locks")
	// errWritten marks the failure of a read that follows a successful write.
	errWritten = errors.New("the row was written, but reading it back failed")
	// errIgnored is the result of maxMisses writes that should have changed a row and did not.
	errIgnored = errors.New("the database accepts the write but does not change the row; check the table's triggers and row-level security policies")
)

// maxMisses bounds the writes that change nothing although the row looks the same before and
// after. A few are normal while a coarse clock stands still.
const maxMisses = 100

// notSent is the error of a statement that never left this process.
type notSent struct {
	error
	dead bool // the connection was dead, so another one may work
}

// Unwrap returns the cause.
func (e notSent) Unwrap() error { return e.error }

// call is one call of the Store's API, with all its statements. It is for one goroutine.
type call struct {
	*Store
	// doubt says that a write may have been executed, so that a later failure is an unknown
	// outcome. lib/pq returns driver.ErrBadConn, which means "not sent", also for a lost response.
	doubt bool
}

// retry repeats attempt after deadlocks, serialization failures, a busy database, and dead or
// read-only connections, until ctx ends. The error is ErrUnavailable, ErrUnknownOutcome or
// ErrClosed.
func (c *call) retry(ctx context.Context, e effect, attempt func(ctx context.Context) error) error {
	var last error
	replaced, pooled := 0, 0
	for p := (pause{}); ; p.wait(ctx) {
		err := c.attempt(ctx, attempt)
		if err == nil {
			return nil
		}
		v, dead := c.verdict(err), errors.Is(err, driver.ErrBadConn)
		if e == writes && (v == unclear || dead && !errors.As(err, new(notSent))) {
			c.doubt = true
		}
		again := v == repeat
		if dead || v == readOnly && !c.dialect.local {
			// After a switchover every pooled connection may lead to the old primary. When new
			// connections fail too, the database has no primary and the caller has to know.
			if replaced++; replaced == 1 {
				pooled = c.db.Stats().OpenConnections
			}
			again, p = replaced <= pooled+newConnections, pause{}
		}
		if again && ctx.Err() == nil {
			last = err
			continue
		}
		if last != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w, after %w", err, last)
		}
		return c.failed(ctx, err)
	}
}

// newConnections is how many connections retry tries beyond those that were in the pool. Those
// of a second pool below database/sql cannot be counted, so it may take several calls to close them.
const newConnections = 5

// failed returns the error with which the call ends.
func (c *call) failed(ctx context.Context, err error) error {
	switch {
	case c.doubt:
		return wrapped(ctx, lease.ErrUnknownOutcome, err)
	case errors.Is(err, lease.ErrClosed):
		return err
	}
	return wrapped(ctx, lease.ErrUnavailable, explainPooler(err))
}

func (s *Store) attempt(ctx context.Context, attempt func(ctx context.Context) error) error {
	if s.open.Err() != nil {
		return notSent{error: lease.ErrClosed}
	}
	if ctx.Err() != nil {
		return notSent{error: context.Cause(ctx)}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.config.Timeout, errSlow)
	defer cancel()
	defer context.AfterFunc(s.open, cancel)()
	err := attempt(ctx)
	switch {
	case err == nil:
	case s.open.Err() != nil:
		return fmt.Errorf("%w: %w", lease.ErrClosed, err)
	case context.Cause(ctx) == errSlow:
		return fmt.Errorf("%w: %w", errSlow, err) // drivers only report that a deadline passed
	}
	return err
}

// verdict classifies an error of the database, the driver or this package.
func (s *Store) verdict(err error) verdict {
	var unsent notSent
	var safe interface{ SafeToRetry() bool } // pgx, when it has sent nothing
	switch {
	case err == nil:
		return undone
	case errors.Is(err, ErrReadOnly) && !errors.Is(err, errWritten):
		return readOnly
	case errors.As(err, &unsent):
		if unsent.dead || s.dialect.judge(err) == repeat { // opening a connection to SQLite may find it busy
			return repeat
		}
		return undone
	case errors.Is(err, driver.ErrBadConn):
		return repeat
	case errors.Is(err, errWritten):
		return unclear
	case errors.Is(err, ErrUnsafeTable), errors.Is(err, errClaimLost):
		return undone
	case errors.As(err, &safe) && safe.SafeToRetry():
		return repeat
	}
	return s.dialect.judge(err)
}

// duplicate reports whether an INSERT failed because its row exists. Where the statement
// ignores that conflict itself, a duplicate key comes from a trigger and is a real error.
func (s *Store) duplicate(err error) bool {
	return s.dialect.words.once == "" && s.verdict(err) == exists
}

// wrapped adds kind to err, and the reason for which ctx ended.
func wrapped(ctx context.Context, kind, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Errorf("%w: %w: %w", kind, cause, err)
	}
	return fmt.Errorf("%w: %w", kind, err)
}

// Bounds of the pause between attempts. Jitter separates callers that collided.
const (
	minPause = time.Millisecond
	maxPause = 64 * time.Millisecond
)

// pause is an exponential backoff. The zero value is ready to use.
type pause struct{ next time.Duration }

// wait sleeps for the next pause, or until ctx ends.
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
