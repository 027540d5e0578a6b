package sqlstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/internal/base/rowdata"
)

// errRowsHidden is the cause of a read that may be empty only because of PostgreSQL's row-level security.
var errRowsHidden = errors.New("row-level security shows this role no row of the table; " +
	"give it a policy for all rows, or use the table's owner without FORCE ROW LEVEL SECURITY")

// errEmptyOrHidden is the cause of an export that has found nothing under a policy.
var errEmptyOrHidden = errors.New("the table is empty, or row-level security shows this role none of its rows; " +
	"if it has rows, give the role a policy for all of them; to save an empty table, use its owner without FORCE ROW LEVEL SECURITY")

// rowSecurity describes how row-level security applies to the role's reads of the lease table.
type rowSecurity struct {
	active    bool
	hasPolicy bool // a policy may let the role read, although perhaps not every row
}

// These queries select the fields of a rowSecurity. They are separate because only the second needs access to the catalog.
// The role 0 in a policy stands for PUBLIC.
const (
	rowSecuritySQL = `SELECT row_security_active(t) FROM to_regclass('{leases}') AS t WHERE t IS NOT NULL`
	readPolicySQL  = `SELECT EXISTS (
  SELECT FROM pg_policy, unnest(polroles) AS r
  WHERE polrelid = to_regclass('{leases}') AND polpermissive AND polcmd IN ('r', '*') AND CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END
)`
)

// readRowSecurity returns the zero value for other databases. A field is true if the role may not query it, so that
// such a role can still read, but cannot save an empty backup.
func (s *Store) readRowSecurity(ctx context.Context) (r rowSecurity, err error) {
	if s.dialect.name != Postgres.name {
		return r, nil
	}
	r = rowSecurity{active: true, hasPolicy: true}
	err = s.scanRow(ctx, s.dialect.expandTemplate(rowSecuritySQL, s.table.quoted), &r.active)
	if err == nil && r.active {
		err = s.scanRow(ctx, s.dialect.expandTemplate(readPolicySQL, s.table.quoted), &r.hasPolicy)
	}
	if err != nil && !s.isRejected(err) {
		return rowSecurity{}, fmt.Errorf("check for row-level security: %w", err)
	}
	return r, nil
}

// checkEmptyRead is called after a read that has found nothing. It returns errRowsHidden if the role can see no row at all.
// A Store that writes is spared the query, because the database would reject its writes. So is a batched read, which comes
// from a runner that is about to write: its first start finds thousands of records missing, and a query for each would open
// every connection of the pool.
func (s *Store) checkEmptyRead(ctx context.Context) error {
	if s.writes.Load() || rowdata.IsBatching(ctx) {
		return nil
	}
	r, err := s.readRowSecurity(ctx)
	if r.active && !r.hasPolicy {
		return errRowsHidden
	}
	return err
}

// checkEmptyExport is like checkEmptyRead for a table in which Export has seen no row. It does not trust a policy, because an
// empty backup could replace a good one.
func (s *Store) checkEmptyExport(ctx context.Context) error {
	r, err := s.readRowSecurity(ctx)
	switch {
	case r.active && r.hasPolicy:
		return errEmptyOrHidden
	case r.active:
		return errRowsHidden
	}
	return err
}
