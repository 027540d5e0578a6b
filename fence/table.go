package fence

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
)

// Table is the name of a table of marks in a database that the holders of leases write
// to. It proves a token within the caller's own transaction, whichever store granted
// it, on PostgreSQL, MySQL, MariaDB, SQL Server and SQLite. The name becomes part of
// statements as it is. Safe for concurrent use.
type Table string

// Create returns the statement that makes the table.
func (t Table) Create() string {
	return fmt.Sprintf("CREATE TABLE %s (lease CHAR(64) NOT NULL PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL)", t)
}

// Check refuses a token of the lease name that is below the highest seen, with a
// *StaleError, and otherwise raises the mark (G7). The mark is locked until tx ends, so a
// later holder's transaction comes after this one as a whole. Call it before tx reads
// anything that it relies on. After any error roll back; unless it is ErrStale the
// transaction may be repeated.
func (t Table) Check(ctx context.Context, tx *sql.Tx, name string, token uint64) error {
	if err := check(name, token); err != nil {
		return err
	}
	if err := t.raise(ctx, tx, name, token); err != nil {
		return fmt.Errorf("check token %d of lease %q in table %s: %w", token, name, t, err)
	}
	return nil
}

// raise needs no placeholders, which differ between databases: a name is in the table as
// its hash, which also tells names apart where a database folds case.
func (t Table) raise(ctx context.Context, tx *sql.Tx, name string, token uint64) error {
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(name)))
	update := func() (raised bool, err error) {
		// uses makes it a change also when the token is the same: MySQL counts only those.
		done, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET token = %d, uses = uses + 1 WHERE lease = '%s' AND token <= %d", t, token, id, token))
		if err != nil {
			return false, err
		}
		n, err := done.RowsAffected()
		return n > 0, err
	}
	if raised, err := update(); raised || err != nil {
		return err
	}
	var highest uint64
	err := tx.QueryRowContext(ctx, fmt.Sprintf("SELECT token FROM %s WHERE lease = '%s'", t, id)).Scan(&highest)
	if errors.Is(err, sql.ErrNoRows) {
		_, err = tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO %s (lease, token, uses) VALUES ('%s', %d, 1)", t, id, token))
		return err
	}
	if err != nil {
		return err
	}
	// Either another transaction has made the first mark just now, or tx sees an older one.
	if highest <= token {
		if raised, err := update(); raised || err != nil {
			return err
		}
	}
	return &StaleError{Name: name, Token: token, Highest: max(highest, token+1)}
}
