package sqlstore

import (
	"context"

	"github.com/raftlease/raftlease/internal/base/sqlpool"
)

// The clauses override completion_type, which can make a plain COMMIT or ROLLBACK begin another
// transaction or close the connection.
const (
	mysqlCommit   = "COMMIT AND NO CHAIN NO RELEASE"
	mysqlRollback = "ROLLBACK AND NO CHAIN NO RELEASE"
)

const mysqlStateSQL = "SELECT @@autocommit, CONCAT(@@completion_type) = 'CHAIN', " + mysqlReadOnly

// mysqlState has the settings that decide whether a write on a connection takes effect. The
// application shares the pool and can change them, so each session reads them again.
type mysqlState struct {
	autocommit bool
	// chainsTransactions reports that completion_type is CHAIN, so the application's last COMMIT has begun a new
	// transaction. Even with autocommit, a write would stay uncommitted in that transaction, and a read could see an
	// old snapshot.
	chainsTransactions bool
	// readOnly must be checked before a write, because read_only does not stop privileged users. Such a user would
	// renew a lease on a demoted server while the primary grants it to another owner.
	readOnly bool
}

func readMySQLState(ctx context.Context, in session) (state mysqlState, err error) {
	err = in.Query(ctx, mysqlStateSQL, nil, resultColumn, func(scan func(to ...any) error) error {
		return scan(&state.autocommit, &state.chainsTransactions, &state.readOnly)
	})
	return state, err
}

// withMySQLSession implements Store.withSession for MySQL and MariaDB. It leaves c outside of any transaction.
func withMySQLSession(ctx context.Context, c *sqlpool.Conn, a accessMode, do func(in session) error) error {
	state, err := readMySQLState(ctx, c.Session)
	if err != nil {
		return markNotSent(err)
	}
	if state.readOnly && a != readAccess {
		return ErrReadOnly
	}
	if state.chainsTransactions {
		if _, err := c.Exec(ctx, mysqlCommit); err != nil {
			return markNotSent(err)
		}
	}
	if state.autocommit && a != transactionAccess {
		return do(c.Session)
	}
	err = withMySQLTransaction(ctx, c, do)
	if err == nil {
		return nil
	}
	if _, err := c.Exec(ctx, mysqlRollback); err != nil {
		c.Discard() // the server rolls back when the connection closes
	}
	return err
}

// withMySQLTransaction calls do in a transaction, which the caller must roll back after an error. It
// does not use sql.Tx, because that sends a plain COMMIT.
func withMySQLTransaction(ctx context.Context, c *sqlpool.Conn, do func(in session) error) error {
	if _, err := c.Exec(ctx, "START TRANSACTION"); err != nil {
		return markNotSent(err)
	}
	if err := do(c.Session); err != nil {
		return err
	}
	_, err := c.Exec(ctx, mysqlCommit)
	return err
}
