package fence

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/base/sqlstall"
)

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
	if err := s.detach(ctx); err != nil { // for close, which restores the limit
		return err
	}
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
