package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
)

// ErrUnsafeTable means that the table could give a lease two holders: it has lost its primary key,
// its storage engine has no transactions, or another table has the same name. The error's text says
// how to repair it. The Store works again as soon as that is done.
var ErrUnsafeTable = errors.New("unsafe table")

var errSeveralRows = fmt.Errorf("%w: several rows have the same name", ErrUnsafeTable)

// table is the lease table or the cluster table.
type table struct {
	schema, name string // schema is empty for an unqualified name
	quoted       string
	otherSchemas string      // the query of Dialect.otherSchemas; empty if no other table can be meant
	verified     atomic.Bool // the last verify found no defect
}

// newTable returns the table for "name" or "schema.name".
func (d Dialect) newTable(name string) *table {
	t := &table{name: name, quoted: d.quoteTable(name)}
	if schema, rest, qualified := strings.Cut(name, "."); qualified {
		t.schema, t.name = schema, rest
	} else if d.otherSchemas != nil {
		t.otherSchemas = d.otherSchemas(t.name, t.quoted)
	}
	return t
}

// isMissingTable reports whether err says that a table does not exist.
func (s *Store) isMissingTable(err error) bool { return err != nil && s.dialect.isNoTable(err) }

// isRejected reports whether the database has rejected a statement, and would do so again.
func (s *Store) isRejected(err error) bool {
	return err != nil && s.classify(err) == classNotExecuted && !errors.As(err, new(notSentError)) && !errors.Is(err, errTimeout)
}

// createTable runs the schema of t if probe finds no such table.
//
// IF NOT EXISTS is not enough: it looks only at the schema in which the table would be created. A
// new table there hides one that is later in the search path, and every lease is granted again. So
// any other error of the probe ends the call. The probe runs on the connection that creates the
// table, because a read-only server may only be lagging.
func (s *Store) createTable(ctx context.Context, t *table, probe, schema string) error {
	return (&call{Store: s}).retry(ctx, reads, func(ctx context.Context) error {
		err := s.withSession(ctx, writeAccess, func(in session) error {
			err := s.query(ctx, in, probe, nil, func(func(...any) error) error { return nil })
			if !s.isMissingTable(err) {
				return err
			}
			if err := s.checkInaccessible(ctx, in, t); err != nil {
				return err
			}
			_, err = in.ExecContext(ctx, schema)
			return err
		})
		if s.classify(err) == classDuplicate {
			return nil // another process created it
		}
		return err
	})
}

// checkInaccessible returns ErrUnsafeTable if t only seems to be missing, because the user has no
// access to its schema.
func (s *Store) checkInaccessible(ctx context.Context, in session, t *table) error {
	if t.otherSchemas == "" {
		return nil
	}
	return s.query(ctx, in, t.otherSchemas, nil, func(scan func(to ...any) error) error {
		var schema string
		if err := scan(&schema); err != nil {
			return err
		}
		return fmt.Errorf("%w: %s exists in schema %q, which this user cannot access, and a new table would hide it; "+
			"qualify the table's name with its schema, or run: GRANT USAGE ON SCHEMA %s TO the user", ErrUnsafeTable, t.quoted, schema, s.dialect.quote(schema))
	})
}

// keyState is the result of Dialect.keys.
type keyState struct {
	unique       bool // a primary key or a unique index has name as its only column
	primary      bool // the table has a primary key, on any columns
	transactions bool // the storage engine supports transactions
}

// requireSafe precedes a write that grants a lease or changes the cluster table. inserts says that the write adds a
// row.
//
// Only the primary key makes one of several concurrent inserts win, and the table can be replaced by a copy without it
// at any time. An insert with ON CONFLICT fails without the key. Where there is no such clause, the store checks the
// catalog before every insert.
func (c *call) requireSafe(ctx context.Context, t *table, inserts bool) error {
	if t.verified.Load() && (!inserts || c.dialect.fragments.onConflict != "") {
		return nil
	}
	return c.verifyTable(ctx, t)
}

// verifyTable reads the catalog, and returns ErrUnsafeTable with the statement that repairs t.
func (c *call) verifyTable(ctx context.Context, t *table) error {
	var keys keyState
	found := false
	err := c.retry(ctx, reads, func(ctx context.Context) (err error) {
		found, err = c.queryRow(ctx, c.dialect.keys(t.schema, t.name, t.quoted), nil, &keys.unique, &keys.primary, &keys.transactions)
		return err
	})
	if c.isRejected(err) && c.dialect.fragments.onConflict != "" {
		err = nil // the user is denied the catalog, but inserts check the key themselves
	}
	if err != nil {
		return fmt.Errorf("check the primary key of %s: %w", t.quoted, err)
	}
	if found {
		err = c.dialect.tableDefect(t, keys)
	}
	t.verified.Store(err == nil)
	if err != nil {
		return c.finalError(ctx, err)
	}
	return nil
}

// explain returns the defect of t if that may be why a statement was refused, and otherwise err.
func (c *call) explain(ctx context.Context, t *table, err error) error {
	if !c.isRejected(err) || c.isMissingTable(err) {
		return err
	}
	if defect := c.verifyTable(ctx, t); errors.Is(defect, ErrUnsafeTable) {
		return defect
	}
	return err
}

// tableDefect returns what is wrong with t, or nil.
func (d Dialect) tableDefect(t *table, keys keyState) error {
	if !keys.transactions {
		return fmt.Errorf("%w: the storage engine of %s has no transactions; run: ALTER TABLE %[2]s ENGINE=InnoDB", ErrUnsafeTable, t.quoted)
	}
	if keys.unique {
		return nil
	}
	repair := "ALTER TABLE " + t.quoted + " ADD PRIMARY KEY (name)"
	switch {
	case d.embedded: // SQLite cannot add a constraint
		repair = fmt.Sprintf("CREATE UNIQUE INDEX %s ON %s (name)", d.quoteTable(strings.TrimPrefix(t.schema+"."+t.name+"_name", ".")), d.quote(t.name))
	case keys.primary: // such as the invisible one that MySQL can generate
		repair = "ALTER TABLE " + t.quoted + " ADD UNIQUE (name)"
	}
	return fmt.Errorf("%w: %s has no primary key on name; if a name has several rows, keep the one that was updated last, and run: %s",
		ErrUnsafeTable, t.quoted, repair)
}
