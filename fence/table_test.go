package fence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"
)

// lateMark is a database at READ COMMITTED in which another transaction commits the first mark,
// with token 7, right after the first statement. Real databases are in sqlstore/sqltest.
type lateMark struct{ updates int64 }

func (l *lateMark) Connect(context.Context) (driver.Conn, error) { return l, nil }
func (l *lateMark) Driver() driver.Driver                        { return nil }
func (l *lateMark) Prepare(string) (driver.Stmt, error)          { return l, nil }
func (l *lateMark) Begin() (driver.Tx, error)                    { return l, nil }
func (l *lateMark) Close() error                                 { return nil }
func (l *lateMark) Commit() error                                { return nil }
func (l *lateMark) Rollback() error                              { return nil }
func (l *lateMark) NumInput() int                                { return 0 }
func (l *lateMark) Query([]driver.Value) (driver.Rows, error)    { return l, nil }
func (l *lateMark) Columns() []string                            { return []string{"token"} }
func (l *lateMark) Next(row []driver.Value) error                { row[0] = int64(7); return nil }

func (l *lateMark) Exec([]driver.Value) (driver.Result, error) {
	l.updates++
	return driver.RowsAffected(min(l.updates-1, 1)), nil
}

func TestTable_FirstMarkComesBetweenTwoStatements(t *testing.T) {
	late := &lateMark{}
	db := sql.OpenDB(late)
	defer db.Close()
	tx, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	if err := Table("marks").Check(bg, tx, "job", 7); err != nil || late.updates != 2 {
		t.Errorf("%v after %d updates, want that a second one locks the mark", err, late.updates)
	}
}
