package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
	"slices"

	"github.com/raftlease/raftlease/internal/base/sqlpool"
)

// Some drivers ignore their context. On a silent connection lib/pq returns only when TCP gives up, go-mssqldb does the same
// before the login, and go-sqlite3 sits out its busy timeout. The store therefore calls a driver in another goroutine, and
// abandons a call that outlasts its context. Such a call may still be executed, so its error is of classUnknown.

// punctualDrivers are the packages of the drivers that keep their deadlines. The store calls them directly, which is faster.
var punctualDrivers = []string{"github.com/jackc/pgx/v5/stdlib", "github.com/go-sql-driver/mysql", "modernc.org/sqlite"}

// isPunctual reports whether c belongs to one of punctualDrivers. A driver that wraps one of them does not count.
func isPunctual(c *sql.Conn) (punctual bool) {
	_ = c.Raw(func(conn any) error { // fails only if c is closed
		t := reflect.TypeOf(conn)
		punctual = t.Kind() == reflect.Pointer && slices.Contains(punctualDrivers, t.Elem().PkgPath())
		return nil
	})
	return punctual
}

// driverWatch makes the calls on one connection return soon after their context has ended. A nil driverWatch calls the driver
// directly. It is not safe for concurrent use.
type driverWatch struct {
	abandoned <-chan struct{} // nil unless a call was abandoned; closed when that call returns
}

// awaitDriver returns the result of call, or an error if it abandons call or has abandoned an earlier one. call may go on after
// that, so it must use no memory that its caller reads or changes afterwards.
func awaitDriver[T any](ctx context.Context, w *driverWatch, call func() (T, error)) (none T, _ error) {
	if w == nil {
		return call()
	}
	if w.abandoned == nil {
		var result T
		var err error
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			result, err = call()
		}()
		if sqlpool.ReturnsInTime(ctx, returned) {
			return result, err
		}
		w.abandoned = returned
	}
	return none, fmt.Errorf("the database driver does not return: %w", ctx.Err())
}

// await is awaitDriver for a call without a result.
func (w *driverWatch) await(ctx context.Context, call func() error) error {
	_, err := awaitDriver(ctx, w, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// cloneData returns args with a copy of each byte slice, for a statement that may be sent after its call has returned.
func cloneData(args []any) []any {
	args = slices.Clone(args)
	for i, arg := range args {
		if data, ok := arg.([]byte); ok {
			args[i] = slices.Clone(data)
		}
	}
	return args
}

// bufferedRow is a row as the driver has returned it. A watched query collects its rows, and its caller scans them afterwards.
type bufferedRow []any

// readBufferedRow copies the current row of rows, which has width columns.
func readBufferedRow(rows *sql.Rows, width int) (bufferedRow, error) {
	row, targets := make(bufferedRow, width), make([]any, width)
	for i := range row {
		targets[i] = &row[i]
	}
	return row, rows.Scan(targets...)
}

// scan is like sql.Rows.Scan, for the destinations that this package uses.
func (r bufferedRow) scan(to ...any) (err error) {
	if len(to) != len(r) {
		return fmt.Errorf("the database returned %d columns, want %d", len(r), len(to))
	}
	for i, value := range r {
		switch target := to[i].(type) {
		case sql.Scanner:
			err = target.Scan(value)
		case *string:
			err = convertColumn(target, value)
		case *int64:
			err = convertColumn(target, value)
		case *bool:
			err = convertColumn(target, value)
		case *[]byte:
			var data sql.Null[[]byte]
			err = data.Scan(value)
			*target = data.V
		default:
			panic(fmt.Sprintf("sqlstore: a column is scanned into a %T", target))
		}
		if err != nil {
			return fmt.Errorf("scan column %d: %w", i+1, err)
		}
	}
	return nil
}

// convertColumn converts a value that must not be NULL by the rules of database/sql.
func convertColumn[T any](target *T, value any) error {
	if value == nil {
		return fmt.Errorf("the value is NULL, want a %T", *target)
	}
	var converted sql.Null[T]
	err := converted.Scan(value)
	*target = converted.V
	return err
}
