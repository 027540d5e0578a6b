package sqlstore

import (
	"context"
	"database/sql"
)

// The clauses override completion_type, which can make a plain COMMIT or ROLLBACK begin another
// transaction or close the connection.
const (
	mysqlCommit   = "COMMIT AND NO CHAIN NO RELEASE"
	mysqlRollback = "ROLLBACK AND NO CHAIN NO RELEASE"
)

const mysqlStateText = "SELECT @@autocommit, CONCAT(@@completion_type) = 'CHAIN', " + mysqlReadOnly

// mysqlState has the settings that decide whether a write on a connection takes effect. The
// application shares the pool and can change them, so each session reads them again.
type mysqlState struct {
	autocommit bool
	// chains says that the application's last COMMIT has begun a new transaction. Even with
	// autocommit, a write would stay uncommitted in it, and a read could see an old snapshot.
	chains bool
	// readOnly must be checked before a write, because read_only does not stop privileged users.
	// They would renew a lease on a demoted server while the primary grants it to another owner.
	readOnly bool
}

func readMySQLState(ctx context.Context, in interface {
	QueryRowContext(ctx context.Context, text string, args ...any) *sql.Row
}) (state mysqlState, err error) {
	err = in.QueryRowContext(ctx, mysqlStateText).Scan(&state.autocommit, &state.chains, &state.readOnly)
	return state, err
}

// mysqlSession is Store.session for MySQL and MariaDB. It leaves c outside of any transaction.
func mysqlSession(ctx context.Context, c *sql.Conn, a access, do func(in session) error) error {
	state, err := readMySQLState(ctx, c)
	if err != nil {
		return markNotSent(err)
	}
	if state.readOnly && a != readAccess {
		return ErrReadOnly
	}
	if state.chains {
		if _, err := c.ExecContext(ctx, mysqlCommit); err != nil {
			return markNotSent(err)
		}
	}
	if state.autocommit && a != transactionAccess {
		return do(c)
	}
	err = mysqlTransaction(ctx, c, do)
	if err == nil {
		return nil
	}
	if _, err := c.ExecContext(ctx, mysqlRollback); err != nil {
		discard(c) // the server rolls back when the connection closes
	}
	return err
}

// mysqlTransaction calls do in a transaction, which the caller must roll back after an error. It
// does not use sql.Tx, because that sends a plain COMMIT.
func mysqlTransaction(ctx context.Context, c *sql.Conn, do func(in session) error) error {
	if _, err := c.ExecContext(ctx, "START TRANSACTION"); err != nil {
		return markNotSent(err)
	}
	if err := do(c); err != nil {
		return err
	}
	_, err := c.ExecContext(ctx, mysqlCommit)
	return err
}
