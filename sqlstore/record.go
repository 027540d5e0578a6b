package sqlstore

import (
	"context"
	"database/sql"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// record is a row as one statement saw it.
type record struct {
	owner   string // "" when released
	token   int64  // of the last grant
	ttl     int64  // milliseconds
	expires int64  // milliseconds of the database's clock
	now     int64  // the same clock at the statement
}

// scanTargets returns the destinations for scanning recordColumns.
func (r *record) scanTargets() []any { return []any{&r.owner, &r.token, &r.ttl, &r.expires, &r.now} }

// live reports whether the lease is held.
func (r *record) live() bool { return r.owner != "" && r.expires > r.now }

// isGrant reports whether g is the live grant.
func (r *record) isGrant(g lease.Grant) bool {
	return r.live() && r.owner == g.Owner && uint64(r.token) == g.Token
}

// remaining returns the time left. It omits the allowance for the clock's step while that would exceed what a
// lease.Store may report: the TTL plus drift.
func (r *record) remaining() time.Duration {
	if !r.live() {
		return 0
	}
	return time.Duration(min(r.expires-r.now, r.ttl+r.ttl/1000)) * time.Millisecond
}

// maxRemaining returns the most time that can remain of the grant, in milliseconds. More remains only after the
// database's clock was set back.
func (r *record) maxRemaining() int64 { return r.ttl + r.ttl/1000 + 2 + MaxClockStep.Milliseconds() }

// heldError returns the refusal for another owner.
func (r *record) heldError(name string) error {
	return &lease.HeldError{Name: name, Owner: r.owner, Token: uint64(r.token), Remaining: r.remaining()}
}

// lostError returns why g is not the live grant. r is nil if the row is missing.
func (r *record) lostError(g lease.Grant) error {
	e := &lease.LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: lease.ReasonGone}
	switch {
	case r == nil:
	case r.live():
		e.Reason, e.NewOwner, e.NewToken = lease.ReasonTaken, r.owner, uint64(r.token)
	case uint64(r.token) != g.Token: // the name has been granted again since
	case r.owner == "":
		e.Reason = lease.ReasonReleased
	case r.owner == g.Owner:
		e.Reason = lease.ReasonExpired
	}
	return e
}

// read is readIn in a session of its own, with retries.
func (c *call) read(ctx context.Context, name string) (r *record, micro int64, err error) {
	err = c.retry(ctx, reads, func(ctx context.Context) error {
		return c.withSession(ctx, readAccess, func(in session) (err error) {
			r, micro, err = c.readIn(ctx, in, name)
			return err
		})
	})
	return r, micro, err
}

// readIn returns the row of name, or nil, and the database's clock in microseconds. Like
// lookup, it returns nothing from a read-only server.
func (s *Store) readIn(ctx context.Context, in session, name string) (r *record, micro int64, err error) {
	var owner sql.NullString
	var token, ttl, expires sql.NullInt64
	var readOnly bool
	rows := 0
	err = s.query(ctx, in, s.text.read, []any{name}, func(scan func(to ...any) error) error {
		rows++
		return scan(&owner, &token, &ttl, &expires, &micro, &readOnly)
	})
	switch {
	case err != nil:
		return nil, 0, err
	case readOnly:
		return nil, 0, ErrReadOnly
	case rows > 1:
		return nil, 0, errSeveralRows
	case !token.Valid:
		return nil, micro, nil
	}
	return &record{owner.String, token.Int64, ttl.Int64, expires.Int64, micro / 1000}, micro, nil
}

// MaxClockStep is the coarsest resolution of a database's clock that the store tolerates. It covers
// the system clock of Windows, which advances every 15.625 ms.
const MaxClockStep = 16 * time.Millisecond

// storedDuration returns for how many milliseconds the database keeps a lease. The clock reading at the grant may lag
// by one step and is rounded down to a millisecond. Without an allowance for both, the row would expire before the
// holder's deadline.
func storedDuration(ttl time.Duration) int64 {
	return (lease.Longer(ttl) + MaxClockStep).Milliseconds() + 1
}
