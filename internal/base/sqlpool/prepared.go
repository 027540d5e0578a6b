package sqlpool

import (
	"context"
	"database/sql"
)

// preparingTx is a transaction that prepares each of its queries only once. SQLite takes longer to parse a statement than to
// execute it, and a transaction repeats a few statements for many leases. The end of the transaction closes them.
type preparingTx struct {
	*sql.Tx
	prepared map[string]*sql.Stmt // by text
}

// QueryContext is like that of sql.Tx. The rows of an earlier query with the same text must be closed.
func (tx preparingTx) QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error) {
	if tx.prepared[text] == nil {
		statement, err := tx.PrepareContext(ctx, text)
		if err != nil {
			return nil, err
		}
		tx.prepared[text] = statement
	}
	return tx.prepared[text].QueryContext(ctx, args...)
}
