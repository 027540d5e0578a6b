package fence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/base/sqlstall"
)

// session is the connection on which Table.Do runs its transaction.
type session struct {
	conn        *sql.Conn
	began       time.Time
	waitTimeout int64 // in seconds; the value of MySQL's wait_timeout that close restores, or 0
}

const setWaitTimeout = "SET SESSION wait_timeout = %d"

// limitStalls makes the database end the transaction if this process freezes in it.
func (m *markWrite) limitStalls(ctx context.Context) error {
	switch {
	case m.family == familyPostgres:
		return limitPostgresStalls(ctx, m.tx)
	case m.family == familyMySQL && m.session != nil:
		return m.session.limitMySQLStalls(ctx, m.tx)
	}
	return nil
}

func limitPostgresStalls(ctx context.Context, tx *sql.Tx) error {
	var statements string
	err := tx.QueryRowContext(ctx, sqlstall.Query(0)).Scan(&statements)
	if err != nil || statements == "" {
		return err
	}
	_, err = tx.ExecContext(ctx, statements)
	return err
}

// limitMySQLStalls lowers the limit of the whole session, because MySQL has none for a transaction. Table.Check cannot do
// that, since it could not restore the limit before the connection returns to its pool.
func (s *session) limitMySQLStalls(ctx context.Context, tx *sql.Tx) error {
	if err := tx.QueryRowContext(ctx, "SELECT @@wait_timeout").Scan(&s.waitTimeout); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, fmt.Sprintf(setWaitTimeout, min(s.waitTimeout, int64(sqlstall.MinLimit.Seconds()))))
	return err
}

// explainStall names the limit in the error of a transaction that it has probably ended. Drivers often report only a
// broken connection.
func (s *session) explainStall(ctx context.Context, err error) error {
	if err == nil || time.Since(s.began) < sqlstall.MinLimit || ctx.Err() != nil {
		return err
	}
	if s.conn.PingContext(ctx) == nil {
		return err
	}
	return fmt.Errorf("%w; the database has closed the connection, as it does when a fenced transaction is silent for %.0f s",
		err, sqlstall.MinLimit.Seconds())
}

// close returns the connection to its pool with the settings that it had, or discards it.
func (s *session) close(ctx context.Context) {
	if s.waitTimeout != 0 {
		if _, err := s.conn.ExecContext(ctx, fmt.Sprintf(setWaitTimeout, s.waitTimeout)); err != nil {
			_ = s.conn.Raw(func(any) error { return driver.ErrBadConn })
		}
	}
	_ = s.conn.Close() // fails only if the connection has been discarded
}
