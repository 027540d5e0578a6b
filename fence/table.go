package fence

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
)

// Table is the name of a SQL table that stores marks in the database that the lease protects. It
// checks a token inside the caller's own transaction, and works with tokens from any lease store:
//
//	const marks = fence.Table("fence_marks") // created with marks.Create()
//	…
//	if err := marks.Check(ctx, tx, g.Name, g.Token); err != nil {
//		return errors.Join(err, tx.Rollback())
//	}
//
// Its statements are written for PostgreSQL, MySQL, MariaDB, SQL Server and SQLite. The name is
// inserted into them without quoting, so it must not come from untrusted input. A Table is safe for
// concurrent use. It relies on the primary key that [Table.Create] declares: without one, the first
// two checks of a lease can both pass, and all later ones fail.
type Table string

// Create returns the CREATE TABLE statement for t. It does not execute it.
func (t Table) Create() string {
	return fmt.Sprintf("CREATE TABLE %s (lease CHAR(64) NOT NULL PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL)", t)
}

// Check returns a [*StaleError] if token is lower than the mark of the lease name, and otherwise
// raises the mark to token. The mark's row stays locked until tx ends, so the transaction of a
// later holder is ordered entirely after tx.
//
// Call Check before tx reads any data that it relies on. After any error, roll back tx. The
// transaction may be retried unless the error matches [ErrStale].
func (t Table) Check(ctx context.Context, tx *sql.Tx, name string, token uint64) error {
	if err := checkArgs(name, token); err != nil {
		return err
	}
	if err := t.raise(ctx, tx, name, token); err != nil {
		return fmt.Errorf("check token %d of lease %q in table %s: %w", token, name, t, err)
	}
	return nil
}

// raise raises the mark of the lease name to token, or returns a *StaleError. Its statements use no placeholders,
// because those differ between databases. It stores the hash of the name, which also keeps names distinct in a database
// that ignores case.
//
// It ignores row counts: on SQL Server, NOCOUNT suppresses them and triggers add to them. Each
// write stores a random number in the column uses instead. Reading that number back proves that
// this transaction wrote the row, and so holds its lock.
func (t Table) raise(ctx context.Context, tx *sql.Tx, name string, token uint64) error {
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(name)))
	nonce := rand.Int64N(1 << 62) // earlier releases increment the column, which must not overflow
	update := fmt.Sprintf("UPDATE %s SET token = %d, uses = %d WHERE lease = '%s' AND token <= %d", t, token, nonce, id, token)
	insert := fmt.Sprintf("INSERT INTO %s (lease, token, uses) VALUES ('%s', %d, %d)", t, id, token, nonce)
	read := fmt.Sprintf("SELECT token, uses FROM %s WHERE lease = '%s'", t, id)

	var highest uint64
	write := func(text string) (written bool, err error) {
		if _, err := tx.ExecContext(ctx, text); err != nil {
			return false, err
		}
		var uses int64
		highest, uses, err = t.readMark(ctx, tx, read)
		return err == nil && uses == nonce && highest == token, err
	}
	written, err := write(update)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		written, err = write(insert)
	case err == nil && !written && highest <= token:
		// Another transaction has just inserted the first mark, or tx reads an old snapshot.
		written, err = write(update)
	}
	if written || err != nil {
		return err
	}
	return &StaleError{Name: name, Token: token, Highest: max(highest, token+1)}
}

// readMark returns the single row that query selects, or sql.ErrNoRows. Several rows are an error, because a stale
// token could otherwise match the first row forever.
func (t Table) readMark(ctx context.Context, tx *sql.Tx, query string) (token uint64, uses int64, err error) {
	rows, err := tx.QueryContext(ctx, query)
	if err != nil {
		return 0, 0, err
	}
	defer rows.Close()
	if !rows.Next() {
		return 0, 0, cmp.Or(rows.Err(), sql.ErrNoRows)
	}
	err = rows.Scan(&token, &uses)
	if err != nil {
		return 0, 0, err
	}
	if rows.Next() {
		return 0, 0, fmt.Errorf("the lease has several rows, so the table lacks its primary key: keep each lease's row with the highest token, "+
			"then run ALTER TABLE %s ADD PRIMARY KEY (lease), or in SQLite create a unique index on that column", t)
	}
	return token, uses, rows.Err()
}
