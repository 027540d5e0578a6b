package fence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// fakeDB is a scripted SQL Server with at most one mark. It reports a fixed row count, as go-mssqldb does under
// NOCOUNT (0) or with an audit trigger (never 0). Real databases are tested in test/external/sql.
type fakeDB struct {
	token, uses int64 // token is 0 without a row
	rowCount    int64
	updates     int
	afterUpdate func()

	extraRows int // further rows, as in a table without a primary key

	statement  string
	unreadRows int // unread rows of the current query
}

func (m *fakeDB) Connect(context.Context) (driver.Conn, error) { return m, nil }
func (m *fakeDB) Driver() driver.Driver                        { return nil }
func (m *fakeDB) Begin() (driver.Tx, error)                    { return m, nil }
func (m *fakeDB) Close() error                                 { return nil }
func (m *fakeDB) Commit() error                                { return nil }
func (m *fakeDB) Rollback() error                              { return nil }
func (m *fakeDB) NumInput() int                                { return 0 }

func (m *fakeDB) Columns() []string {
	if m.statement == familyQuery {
		return []string{"family"}
	}
	return []string{"token", "uses"}
}

func (m *fakeDB) Prepare(text string) (driver.Stmt, error) {
	m.statement = text
	return m, nil
}

func (m *fakeDB) Query([]driver.Value) (driver.Rows, error) {
	m.unreadRows = 1 + m.extraRows
	return m, nil
}

func (m *fakeDB) Next(row []driver.Value) error {
	if m.statement == familyQuery {
		row[0] = int64(familySQLServer)
		return nil
	}
	if m.token == 0 || m.unreadRows == 0 {
		return io.EOF
	}
	m.unreadRows--
	row[0], row[1] = m.token, m.uses
	return nil
}

func (m *fakeDB) Exec([]driver.Value) (driver.Result, error) {
	if _, values, insert := strings.Cut(m.statement, "', "); insert {
		if !strings.HasSuffix(values, ")") {
			return nil, errors.New("incorrect syntax after VALUES")
		}
		_, err := fmt.Sscanf(values, "%d, %d", &m.token, &m.uses)
		return driver.RowsAffected(m.rowCount), err
	}
	var token, uses int64
	_, err := fmt.Sscanf(m.statement, "UPDATE marks SET token = %d, uses = %d", &token, &uses)
	if m.token != 0 && m.token <= token {
		m.token, m.uses = token, uses
	}
	m.updates++
	if m.updates == 1 && m.afterUpdate != nil {
		m.afterUpdate()
	}
	return driver.RowsAffected(m.rowCount), err
}

func (m *fakeDB) check(t *testing.T, token uint64) error {
	db := sql.OpenDB(m)
	defer db.Close()
	tx, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	return Table("marks").Check(bg, tx, "job", token)
}

func TestTable_IgnoresRowCounts(t *testing.T) {
	for count := range int64(3) {
		m := &fakeDB{rowCount: count}
		for _, token := range []uint64{7, 7, 9} {
			if err := m.check(t, token); err != nil {
				t.Errorf("row count %d, token %d: %v", count, token, err)
			}
		}
		if err := m.check(t, 3); !errors.Is(err, ErrStale) {
			t.Errorf("row count %d, token 3 after 9: error %v, want ErrStale", count, err)
		}
	}
}

// At READ COMMITTED, another transaction commits the first mark right after the first update.
func TestTable_ConcurrentFirstInsert(t *testing.T) {
	m := &fakeDB{}
	m.afterUpdate = func() { m.token, m.uses = 7, 1 }
	if err := m.check(t, 7); err != nil || m.updates != 2 {
		t.Errorf("got %v after %d updates, want a second update that locks the mark", err, m.updates)
	}
}

func TestTable_RefusesSeveralRowsForOneLease(t *testing.T) {
	m := &fakeDB{token: 7, extraRows: 1}
	if err := m.check(t, 7); err == nil || errors.Is(err, ErrStale) || !strings.Contains(err.Error(), "ADD PRIMARY KEY") {
		t.Errorf("got %v, want an error with the statement that repairs the table", err)
	}
}
