package sqlstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// A connection to a read-only or failed server is not reused, and a call ends when new connections fail too.
func TestStore_DiscardsConnections(t *testing.T) {
	for _, c := range []struct {
		dialect Dialect
		err     error
		want    error
	}{
		{Postgres, sqlState("25006"), lease.ErrUnavailable},
		{MySQL, mysqlErr("Error 1290 (HY000): --read-only"), lease.ErrUnavailable},
		{MySQL, mysqlErr("Error 1792 (25006): READ ONLY transaction"), lease.ErrUnavailable},
		{MySQL, mysqlErr("Error 1836 (HY000): read-only mode"), lease.ErrUnavailable},
		{MySQL, mysqlErr("Error 2013 (HY000): Lost connection"), lease.ErrUnknownOutcome},
		{MySQL, driver.ErrBadConn, lease.ErrUnknownOutcome},
		{SQLServer, sqlServerErr{3906, 16}, lease.ErrUnavailable},
		{SQLServer, sqlServerErr{976, 14}, lease.ErrUnavailable},
		{SQLServer, sqlServerErr{40197, 17}, lease.ErrUnknownOutcome},
	} {
		calls := 0
		f := &fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
			calls++
			return response{err: c.err}
		}}
		s := f.newStore(t, c.dialect, Config{})
		if _, err := s.Renew(bg, grantA, time.Minute); !errors.Is(err, c.want) || !errors.Is(err, c.err) {
			t.Errorf("%s %v: error %v, want %v", c.dialect, c.err, err, c.want)
		}
		if open := s.db.Stats().OpenConnections; f.openedConnections != calls || open != 0 {
			t.Errorf("%s %v: %d attempts on %d connections, %d left open", c.dialect, c.err, calls, f.openedConnections, open)
		}
	}
}

// MySQL returns no token, so an acquire reads the row that it wrote.
func TestMySQL_ReadsTheTokenBack(t *testing.T) {
	wrote := respond(oneRowOf(int64(1)))
	short := oneRowOf("a", int64(8), int64(1000), int64(6000), int64(5_000_000), false)
	s := scriptedDB(t, respond(freeRow(6)), wrote, respond(short), respond(short), wrote, respond(heldRow("a", 8))).newStore(t, MySQL, Config{})
	if g, err := s.Acquire(bg, "job", "a", time.Minute); g.Token != 8 || err != nil {
		t.Errorf("after a shorter grant to the same owner: token %d, error %v, want 8 from a second write", g.Token, err)
	}
	s = scriptedDB(t, respond(freeRow(6)), wrote, respond(response{err: mysqlErr("Error 1142 (42000): denied")})).newStore(t, MySQL, Config{})
	if _, err := s.Acquire(bg, "job", "a", time.Minute); !errors.Is(err, lease.ErrUnknownOutcome) {
		t.Errorf("the read after the write fails: error %v, want lease.ErrUnknownOutcome", err)
	}
}
