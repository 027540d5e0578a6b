package sqlpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"testing"
	"time"
)

var bg = context.Background()

// fakeDB is a database that passes the text of each statement to reply, including "begin", "commit" and "rollback".
type fakeDB struct {
	reply func(ctx context.Context, text string) error
}

func (f *fakeDB) Connect(context.Context) (driver.Conn, error) { return fakeConn{f}, nil }
func (f *fakeDB) Driver() driver.Driver                        { panic("not needed") }

type fakeConn struct{ *fakeDB }

func (c fakeConn) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c fakeConn) Begin() (driver.Tx, error)           { return c, c.reply(bg, "begin") }
func (c fakeConn) Commit() error                       { return c.reply(bg, "commit") }
func (c fakeConn) Rollback() error                     { return c.reply(bg, "rollback") }
func (c fakeConn) Close() error                        { return nil }

func (c fakeConn) ExecContext(ctx context.Context, text string, _ []driver.NamedValue) (driver.Result, error) {
	return driver.ResultNoRows, c.reply(ctx, text)
}

func (c fakeConn) QueryContext(ctx context.Context, text string, _ []driver.NamedValue) (driver.Rows, error) {
	return noRows{}, c.reply(ctx, text)
}

type noRows struct{}

func (noRows) Columns() []string         { return nil }
func (noRows) Close() error              { return nil }
func (noRows) Next([]driver.Value) error { return io.EOF }

func newPool(t *testing.T, db driver.Connector, c Config) *Pool {
	c.Explain = func(_ context.Context, err error) error { return err }
	p := New(sql.OpenDB(db), c)
	t.Cleanup(func() { p.Close(); p.db.Close() })
	return p
}

// write writes a row as package sqlstore does: within 10 s, and on a connection that it discards after an error. The text of the
// statement is the name of the row.
func write(ctx context.Context, p *Pool, row string) error {
	ctx, cancel := context.WithTimeout(p.ForRow(ctx, row), 10*time.Second)
	defer cancel()
	c, err := p.Take(ctx, true)
	if err != nil {
		return err
	}
	defer p.Return(ctx, c)
	err = c.Query(ctx, row, nil, "result", nil)
	if err != nil {
		c.Discard()
	}
	return err
}

func writeUrgently(p *Pool, row string) error { return write(p.WithUrgency(bg, time.Hour), p, row) }

func occupyConnections(t *testing.T, pool *sql.DB, n int) (release func()) {
	var connections []*sql.Conn
	for range n {
		c, err := pool.Conn(bg)
		if err != nil {
			t.Fatal(err)
		}
		connections = append(connections, c)
	}
	return func() {
		for _, c := range connections {
			c.Close()
		}
	}
}
