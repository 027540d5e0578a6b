package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"slices"
)

// ErrReadOnly means that the store reached no server that accepts writes. Reads fail with it too: a
// standby or a demoted primary may lack recent changes, and callers base decisions on what they
// read. The store has already retried on new connections.
var ErrReadOnly = errors.New("the database server is read-only")

// A lookup is lookupSelect, its columns, lookupWhere and a condition. The outer join yields a row
// even if nothing matches, so that an empty result also says which kind of server it came from.
const (
	lookupSelect = `SELECT {readOnly}, name, `
	lookupWhere  = `
FROM ` + oneRow + ` LEFT JOIN {leases} ON `
)

// lookup runs a lookup in a session of its own. For each row that matches, it scans the columns
// into to and calls each. On a read-only server it returns ErrReadOnly instead. The statement that
// reads also checks the server, because behind a pooler the next one may run elsewhere.
func (s *Store) lookup(ctx context.Context, text string, args, to []any, each func(name string)) error {
	var readOnly bool
	var name sql.NullString
	head := []any{&readOnly, &name}
	ignored := slices.Repeat([]any{new(any)}, len(to)) // NULLs if nothing matches
	headOnly, all := slices.Concat(head, ignored), slices.Concat(head, to)
	return s.queryRows(ctx, text, args, func(scan func(to ...any) error) error {
		if err := scan(headOnly...); err != nil {
			return err
		}
		if readOnly {
			return ErrReadOnly
		}
		if !name.Valid {
			return nil
		}
		if err := scan(all...); err != nil {
			return err
		}
		each(name.String)
		return nil
	})
}

// lookupOne is lookup for the row of one name.
func (s *Store) lookupOne(ctx context.Context, text, name string, to ...any) (found bool, err error) {
	rows := 0
	err = s.lookup(ctx, text, []any{name}, to, func(string) { rows++ })
	if err == nil && rows > 1 {
		err = errSeveralRows
	}
	return err == nil && rows == 1, err
}
