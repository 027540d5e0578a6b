package sqlstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// G6: the error shows whether a statement may have been executed.
func TestStore_ClassifiesDatabaseErrors(t *testing.T) {
	text := errors.New("connection reset by peer")
	const again = "repeated"
	unavailable, unknown := lease.ErrUnavailable.Error(), lease.ErrUnknownOutcome.Error()
	for _, c := range []struct {
		dialect Dialect
		err     error
		want    string
	}{
		{Postgres, sqlState("40P01"), again},
		{Postgres, sqlState("40001"), again},
		{Postgres, sqlState("55P03"), again},
		{Postgres, sqlState("42P01"), unavailable}, // no such table
		{Postgres, sqlState("25006"), again},       // read-only
		{Postgres, sqlState("57014"), unavailable}, // cancelled
		{Postgres, sqlState("40003"), unknown},
		{Postgres, sqlState("08006"), unknown},
		{Postgres, sqlState("57P01"), unknown},
		{Postgres, sqlState("58030"), unknown},
		{Postgres, sqlState("XX000"), unknown},
		{Postgres, text, unknown},
		{Postgres, io.ErrUnexpectedEOF, unknown},
		{Postgres, unsentErr{text}, again},
		{Postgres, fmt.Errorf("wrapped: %w", sqlState("40P01")), again},
		{SQLite, sqliteErr(5), again},           // busy
		{SQLite, sqliteErr(5 | 2<<8), again},    // busy snapshot
		{SQLite, sqliteErr(6), again},           // locked
		{SQLite, sqliteErr(1), unavailable},     // no such table
		{SQLite, sqliteErr(8), unavailable},     // read-only
		{SQLite, sqliteErr(13), unavailable},    // full
		{SQLite, sqliteErr(9), unknown},         // interrupted
		{SQLite, sqliteErr(10 | 4<<8), unknown}, // i/o, on fsync
		{SQLite, errors.New("database is locked"), again},
		{SQLite, errors.New("database table is locked"), again},
		{SQLite, errors.New("NOT NULL constraint failed: raftlease.token"), unavailable},
		{SQLite, text, unknown},
		{SQLServer, sqlServerErr{1205, 13}, again},
		{SQLServer, sqlServerErr{1222, 16}, again},
		{SQLServer, sqlServerErr{3960, 16}, again},
		{SQLServer, sqlServerErr{208, 16}, unavailable}, // no such table
		{SQLServer, sqlServerErr{3906, 16}, again},
		{SQLServer, sqlServerErr{40197, 17}, unknown}, // a failover of Azure SQL
		{SQLServer, sqlServerErr{40197, 16}, unknown},
		{SQLServer, sqlServerErr{9002, 17}, unknown},    // the log is full
		{SQLServer, sqlServerErr{229, 14}, unavailable}, // permission denied
		{SQLServer, sqlServerErr{596, 21}, unknown},     // the session was ended
		{SQLServer, sqlServerErr{50000, 16}, unknown},   // RAISERROR in a trigger
		{SQLServer, sqlServerErr{0, 0}, unknown},        // made up by the driver
		{SQLServer, sqlServerErr{3609, 16}, unknown},    // a trigger ended the transaction
		{SQLServer, text, unknown},
		{SQLServer, driver.ErrBadConn, again},
		{MySQL, mysqlErr("Error 1213 (40001): Deadlock found"), again},
		{MySQL, mysqlErr("Error 1205 (HY000): Lock wait timeout exceeded"), again},
		{MySQL, mysqlErr("Error 1020 (HY000): Record has changed since last read"), again},
		{MySQL, fmt.Errorf("%w: %w", errors.New("slow"), mysqlErr("Error 1213 (40001): Deadlock found")), again},
		{MySQL, fmt.Errorf("wrapped: %w", mysqlErr("Error 1213: of an old server")), again},
		{MySQL, mysqlErr("Error 1146 (42S02): Table 'x' doesn't exist"), unavailable},
		{MySQL, mysqlErr("Error 1290 (HY000): The server is running with --read-only"), again},
		{MySQL, mysqlErr("Error 2013 (HY000): Lost connection to MySQL server during query"), unknown},
		{MySQL, mysqlErr("Error 2006 (HY000): MySQL server has gone away"), unknown},
		{MySQL, mysqlErr("Error 9001 (HY000): an error of a proxy"), unknown},
		{MySQL, mysqlErr("Error 1644 (45000): signaled by a trigger"), unavailable},
		{MySQL, mysqlErr("Error 1048 (23000): Column 'Error 1213 (40001): x' cannot be null"), unavailable},
		{MySQL, mysqlErr("Error 1053 (08S01): Server shutdown in progress"), unknown},
		{MySQL, mysqlErr("Error 1317 (70100): Query execution was interrupted"), unknown},
		{MySQL, mysqlErr("Error 1180 (HY000): Got error 5 during COMMIT"), unknown},
		{MySQL, errors.New("invalid connection"), unknown},
		{MySQL, errors.New("Error of some kind: 1213"), unknown},
		{MySQL, driver.ErrBadConn, again},
	} {
		for _, last := range []bool{false, true} {
			name := fmt.Sprintf("%s %v", c.dialect, c.err)
			if last {
				name += " after the row"
			}
			t.Run(name, func(t *testing.T) {
				calls := 0
				f := &fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
					calls++
					switch {
					case calls > 1:
						return oneRowOf(int64(7))
					case last:
						return response{rows: [][]driver.Value{{int64(7)}}, trailingErr: c.err}
					}
					return response{err: c.err}
				}}
				err := f.newStore(t, c.dialect, Config{}).Release(bg, grantA)
				got := again
				for _, kind := range []error{lease.ErrUnavailable, lease.ErrUnknownOutcome} {
					if errors.Is(err, kind) {
						got = kind.Error()
					}
				}
				if got != c.want || (calls > 1) != (c.want == again) {
					t.Errorf("error %v after %d calls, want: %s", err, calls, c.want)
				}
				if err != nil && !errors.Is(err, c.err) {
					t.Errorf("error %v does not wrap that of the driver", err)
				}
			})
		}
	}
}

// A failed read returns ErrUnavailable, never ErrUnknownOutcome.
func TestStore_ReadsAreNeverUnknown(t *testing.T) {
	f := &fakeDB{reply: func(context.Context, string, []driver.NamedValue) response { return response{err: io.ErrUnexpectedEOF} }}
	s := f.newStore(t, Postgres, Config{})
	_, get := s.Get(bg, "job")
	_, list := s.List(bg, "")
	_, acquire := s.Acquire(bg, "job", "a", time.Minute) // fails at its initial read
	for what, err := range map[string]error{"get": get, "list": list, "acquire": acquire, "schema": s.Migrate(bg)} {
		if !errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("%s: error %v, want lease.ErrUnavailable", what, err)
		}
	}
}

// If no connection can be opened, nothing was sent, so the error is ErrUnavailable.
func TestStore_NoConnection(t *testing.T) {
	refused := errors.New("connection refused")
	f := &fakeDB{onConnect: func() error { return refused }}
	s := f.newStore(t, Postgres, Config{})
	_, err := s.Renew(bg, grantA, time.Minute)
	if !errors.Is(err, lease.ErrUnavailable) || !errors.Is(err, refused) {
		t.Errorf("renew: error %v, want lease.ErrUnavailable and the cause", err)
	}
}

// G6: when the context ends, the error shows its cause and whether a statement was in flight.
func TestStore_ContextEnds(t *testing.T) {
	cause := errors.New("shutting down")
	check := func(t *testing.T, s *Store, ctx context.Context, kind error) {
		t.Helper()
		_, err := s.Renew(ctx, grantA, time.Minute)
		if !errors.Is(err, kind) || !errors.Is(err, cause) {
			t.Errorf("renew: error %v, want %v and the cause", err, kind)
		}
	}
	t.Run("before", func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(bg)
		cancel(cause)
		check(t, (&fakeDB{}).newStore(t, Postgres, Config{}), ctx, lease.ErrUnavailable)
	})
	t.Run("during the statement", func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(bg)
		f := &fakeDB{reply: func(sent context.Context, _ string, _ []driver.NamedValue) response {
			cancel(cause)
			<-sent.Done()
			return response{err: sent.Err()}
		}}
		check(t, f.newStore(t, Postgres, Config{}), ctx, lease.ErrUnknownOutcome)
	})
	t.Run("between attempts", func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(bg)
		f := &fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
			cancel(cause)
			return response{err: sqlState("40P01")}
		}}
		check(t, f.newStore(t, Postgres, Config{}), ctx, lease.ErrUnavailable)
	})
}

func TestStore_SlowStatement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeDB{reply: func(sent context.Context, _ string, _ []driver.NamedValue) response {
			<-sent.Done()
			return response{err: sent.Err()}
		}}
		s := f.newStore(t, Postgres, Config{Timeout: time.Second})
		err := s.Release(bg, grantA)
		if !errors.Is(err, lease.ErrUnknownOutcome) || !strings.Contains(err.Error(), "Config.Timeout") {
			t.Errorf("release: error %v, want lease.ErrUnknownOutcome that names Config.Timeout", err)
		}
	})
}

// Connections that died while they were idle are replaced.
func TestStore_DeadConnections(t *testing.T) {
	const dead = 5
	calls := 0
	f := &fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
		calls++
		if calls <= dead {
			return response{err: driver.ErrBadConn}
		}
		return oneRowOf(int64(7))
	}}
	if _, err := f.newStore(t, Postgres, Config{}).Renew(bg, grantA, time.Minute); err != nil {
		t.Error(err)
	}
	if f.openedConnections != dead+1 {
		t.Errorf("%d connections were opened, want %d", f.openedConnections, dead+1)
	}
}

// G6: the driver reports a dead connection, and no new one can be opened. A write may have been executed before that,
// but a read has no unknown outcome.
func TestStore_DeadConnectionWithoutReplacement(t *testing.T) {
	refused := errors.New("connection refused")
	for _, c := range []struct {
		name string
		call func(s *Store) error
		want error
	}{
		{"renew", func(s *Store) error {
			_, err := s.Renew(bg, grantA, time.Minute)
			return err
		}, lease.ErrUnknownOutcome},
		{"get", func(s *Store) error {
			_, err := s.Get(bg, "job")
			return err
		}, lease.ErrUnavailable},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fakeDB{}
			f.reply = func(context.Context, string, []driver.NamedValue) response {
				f.onConnect = func() error { return refused }
				return response{err: driver.ErrBadConn}
			}
			if err := c.call(f.newStore(t, Postgres, Config{})); !errors.Is(err, c.want) || !errors.Is(err, refused) {
				t.Errorf("error %v, want %v and the last cause", err, c.want)
			}
		})
	}
}
