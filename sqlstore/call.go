package sqlstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/lease"
)

// errorClass says what a database error means for the statement that failed.
type errorClass int

const (
	classUnknown     errorClass = iota // the statement may have been executed
	classNotExecuted                   // the statement was not executed
	classRetryable                     // not executed, and a retry can succeed, as after a deadlock or a busy database
	classDuplicate                     // not executed, because the row or table already exists
	classReadOnly                      // not executed, because this server accepts no writes
)

// statementEffect says whether a statement has an effect that matters to the caller. If such a statement fails but may
// have been executed, the call reports an unknown outcome.
type statementEffect bool

const (
	effectNone  statementEffect = false
	effectWrite statementEffect = true
)

var (
	// errTimeout is the cause with which Config.Timeout cancels a statement.
	errTimeout = errors.New("exceeded Config.Timeout, which includes the wait for a connection and for locks")
	// errReadBack marks the failure of a read that follows a successful write.
	errReadBack = errors.New("the row was written, but reading it back failed")
	// errWriteIgnored is returned after maxIneffectiveWrites writes that should have changed a row and did not.
	errWriteIgnored = errors.New("the database accepts the write but does not change the row; check the table's triggers and row-level security policies")
)

// maxIneffectiveWrites limits how often a call retries a write that changes nothing although the row still meets the
// write's condition. A few such writes are normal while a coarse clock stands still.
const maxIneffectiveWrites = 100

// notSentError is the error of a statement that never left this process.
type notSentError struct {
	error
	deadConnection bool // the connection was dead, so another one may work
}

// Unwrap returns the cause.
func (e notSentError) Unwrap() error { return e.error }

// call holds the state of one API call across its statements. It is not safe for concurrent use.
type call struct {
	*Store
	// mayHaveWritten reports that a write may have been executed, so that a later failure is an unknown outcome. lib/pq
	// returns driver.ErrBadConn, which means "not sent", also for a lost response.
	mayHaveWritten bool
}

// retry calls attempt until it succeeds, fails for a permanent reason, or ctx ends. It retries after deadlocks,
// serialization failures, a busy database, and dead or read-only connections. The returned error matches
// ErrUnavailable, ErrUnknownOutcome or ErrClosed.
func (c *call) retry(ctx context.Context, e statementEffect, attempt func(ctx context.Context) error) error {
	var last error
	replaced, pooled := 0, 0
	for delay := (backoff{}); ; delay.wait(ctx) {
		err := c.runAttempt(ctx, attempt)
		if err == nil {
			return nil
		}
		class, dead := c.classify(err), errors.Is(err, driver.ErrBadConn)
		c.noteFailure(e, err)
		retryable := class == classRetryable
		if dead || (class == classReadOnly && !c.dialect.embedded) {
			// After a switchover every pooled connection may lead to the old primary. When new
			// connections fail too, the database has no primary and the caller has to know.
			replaced++
			if replaced == 1 {
				pooled = c.db.Stats().OpenConnections
			}
			retryable, delay = replaced <= pooled+maxNewConnections, backoff{}
		}
		if retryable && ctx.Err() == nil {
			last = err
			continue
		}
		if last != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w, after %w", err, last)
		}
		return c.finalError(ctx, err)
	}
}

// noteFailure sets mayHaveWritten if a write that failed with err may have been executed.
func (c *call) noteFailure(e statementEffect, err error) {
	if e == effectWrite && (c.classify(err) == classUnknown || (errors.Is(err, driver.ErrBadConn) && !errors.As(err, new(notSentError)))) {
		c.mayHaveWritten = true
	}
}

// maxNewConnections is how many new connections retry tries, in addition to those that were in the pool. If the driver
// has its own pool below database/sql, retry cannot count those connections, so closing them all may take several
// calls.
const maxNewConnections = 5

// finalError wraps err for the caller: in ErrUnknownOutcome if a write may have been executed, and otherwise in
// ErrUnavailable. ErrClosed without a possible write is returned unchanged.
func (c *call) finalError(ctx context.Context, err error) error {
	err = markSealed(err)
	switch {
	case c.mayHaveWritten:
		return wrapWithCause(ctx, lease.ErrUnknownOutcome, err)
	case errors.Is(err, lease.ErrClosed):
		return err
	}
	return wrapWithCause(ctx, lease.ErrUnavailable, withPoolerAdvice(err))
}

// runAttempt calls attempt once, with a context that ends after Config.Timeout or when the Store is closed.
func (s *Store) runAttempt(ctx context.Context, attempt func(ctx context.Context) error) error {
	if s.lifetime.Err() != nil {
		return notSentError{error: lease.ErrClosed}
	}
	if ctx.Err() != nil {
		return notSentError{error: context.Cause(ctx)}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.config.Timeout, errTimeout)
	defer cancel()
	defer context.AfterFunc(s.lifetime, cancel)()
	err := attempt(ctx)
	switch {
	case err == nil:
	case s.lifetime.Err() != nil:
		return fmt.Errorf("%w: %w", lease.ErrClosed, err)
	case context.Cause(ctx) == errTimeout:
		return fmt.Errorf("%w: %w", errTimeout, err) // drivers only report that a deadline passed
	}
	return err
}

// classify classifies an error of the database, the driver or this package.
func (s *Store) classify(err error) errorClass {
	if err == nil { // before the variables, which escape to the heap
		return classNotExecuted
	}
	var unsent notSentError
	var safe interface{ SafeToRetry() bool } // pgx errors implement this; true if nothing was sent
	switch {
	case errors.Is(err, ErrReadOnly) && !errors.Is(err, errReadBack):
		return classReadOnly
	case errors.As(err, &unsent):
		if unsent.deadConnection || s.dialect.classify(err) == classRetryable { // opening a connection to SQLite may find it busy
			return classRetryable
		}
		return classNotExecuted
	case errors.Is(err, driver.ErrBadConn):
		return classRetryable
	case errors.Is(err, errReadBack):
		return classUnknown
	case errors.Is(err, ErrUnsafeTable), errors.Is(err, errPreconditionFailed):
		return classNotExecuted
	case errors.As(err, &safe) && safe.SafeToRetry():
		return classRetryable
	}
	return s.dialect.classify(err)
}

// isDuplicate reports whether an INSERT failed because its row exists. It is always false for dialects with ON
// CONFLICT: their INSERT ignores an existing row, so a duplicate key must come from a trigger and is a real error.
func (s *Store) isDuplicate(err error) bool {
	return s.dialect.fragments.onConflict == "" && s.classify(err) == classDuplicate
}

// wrapWithCause wraps err in kind, and adds the cause of ctx if that has ended.
func wrapWithCause(ctx context.Context, kind, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Errorf("%w: %w: %w", kind, cause, err)
	}
	return fmt.Errorf("%w: %w", kind, err)
}

// Bounds of the delay between attempts. The delay is randomized, so that callers that collided do not collide again.
const (
	minBackoff = time.Millisecond
	maxBackoff = 64 * time.Millisecond
)

// backoff is an exponential backoff with jitter. The zero value is ready to use.
type backoff struct{ next time.Duration }

// wait sleeps for the next delay, or until ctx ends.
func (p *backoff) wait(ctx context.Context) {
	p.next = min(max(2*p.next, minBackoff), maxBackoff)
	wait.Sleep(ctx, rand.N(p.next)+1)
}
