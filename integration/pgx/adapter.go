package pgxfence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"

	"github.com/jackc/pgx/v5"
)

// withSQLTx calls do with a sql.Tx whose statements run in tx. It neither commits nor rolls back tx.
//
// The fences are thereby the library's own code, reached through its public API. A service may combine this module with a
// later version of the library, and then gets that version's statements.
func withSQLTx(tx pgx.Tx, do func(*sql.Tx) error) error {
	if tx == nil {
		panic("pgxfence: tx is nil")
	}
	db := sql.OpenDB(adapter{tx})
	defer db.Close()
	view, err := db.Begin()
	if err != nil {
		return err
	}
	defer view.Rollback()
	return do(view)
}

// adapter presents an open pgx transaction as a database/sql driver, its only connection and that connection's transaction.
// The methods that would end any of these do nothing, because the caller owns the transaction.
type adapter struct{ tx pgx.Tx }

var (
	_ driver.ExecerContext  = adapter{}
	_ driver.QueryerContext = adapter{}
	_ driver.Pinger         = adapter{}
)

func (a adapter) Driver() driver.Driver                        { return a }
func (a adapter) Open(string) (driver.Conn, error)             { return a, nil }
func (a adapter) Connect(context.Context) (driver.Conn, error) { return a, nil }
func (a adapter) Begin() (driver.Tx, error)                    { return a, nil }
func (adapter) Commit() error                                  { return nil }
func (adapter) Rollback() error                                { return nil }
func (adapter) Close() error                                   { return nil }

// Ping fails only if the connection is closed, and not if it is busy with unread rows.
func (a adapter) Ping(ctx context.Context) error {
	conn := a.tx.Conn()
	if err := conn.Ping(ctx); conn.IsClosed() {
		return err
	}
	return nil
}

// Prepare is not called, because the adapter has ExecContext and QueryContext.
func (adapter) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }

func (a adapter) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	tag, err := a.tx.Exec(ctx, text, valuesOf(args)...)
	return driver.RowsAffected(tag.RowsAffected()), err
}

// QueryContext reads the whole result before it returns. When ctx ends, database/sql closes a result from another
// goroutine, which must not use the transaction's connection.
func (a adapter) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := a.tx.Query(ctx, text, valuesOf(args)...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var r result
	for _, field := range rows.FieldDescriptions() {
		r.columns = append(r.columns, field.Name)
	}
	r.rows, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) ([]any, error) { return row.Values() })
	if err != nil {
		return nil, err
	}
	return &r, nil
}

func valuesOf(args []driver.NamedValue) []any {
	values := make([]any, len(args))
	for i, arg := range args {
		values[i] = arg.Value
	}
	return values
}

// result implements driver.Rows for rows in memory.
type result struct {
	columns []string
	rows    [][]any // those that are still unread
}

func (r *result) Columns() []string { return r.columns }
func (r *result) Close() error      { return nil }

func (r *result) Next(to []driver.Value) error {
	if len(r.rows) == 0 {
		return io.EOF
	}
	for i, value := range r.rows[0] {
		to[i] = value
	}
	r.rows = r.rows[1:]
	return nil
}
