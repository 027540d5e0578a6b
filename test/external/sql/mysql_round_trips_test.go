package sqltest

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// countingConn counts each read that follows a write.
type countingConn struct {
	net.Conn
	trips *atomic.Int64
	wrote bool
}

func (c *countingConn) Write(p []byte) (int, error) {
	c.wrote = true
	return c.Conn.Write(p)
}

func (c *countingConn) Read(p []byte) (int, error) {
	if c.wrote {
		c.trips.Add(1)
	}
	c.wrote = false
	return c.Conn.Read(p)
}

// connectToMySQL returns a store from sqlstore.Connect, with more parameters in its DSN, and the count of its round trips.
func (d database) connectToMySQL(t *testing.T, more string) (*sqlstore.Store, *atomic.Int64) {
	config, err := mysql.ParseDSN(d.dsn + more)
	must(t, err)
	trips, network := new(atomic.Int64), config.Net
	config.Net = uniqueTable()
	mysql.RegisterDialContext(config.Net, func(ctx context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return &countingConn{Conn: c, trips: trips}, err
	})
	s, err := sqlstore.Config{Table: d.table, CreateTable: true, Retention: sqlstore.KeepAllRows}.Connect(bg, "mysql", config.FormatDSN())
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s, trips
}

func TestMySQL_RoundTrips(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		s, trips := d.connectToMySQL(t, "")
		var g lease.Grant
		var err error
		for round := range int64(2) { // the first round prepares the statements
			name := "orders/" + formatInt(round)
			for _, c := range []struct {
				call string
				want int64
				do   func()
			}{
				{"the first grant", 4, func() { g, err = s.Acquire(bg, name, "a", time.Minute) }},
				{"a renewal", 1, func() { _, err = s.Renew(bg, g, time.Minute) }},
				{"a put", 1, func() { err = s.Put(bg, g, []byte("x")) }},
				{"a release", 1, func() { err = s.Release(bg, g) }},
				{"a later grant", 3, func() { _, err = s.Acquire(bg, name, "b", time.Minute) }},
			} {
				trips.Store(0)
				c.do()
				must(t, err)
				if got := trips.Load(); round > 0 && got != c.want {
					t.Errorf("%s took %d round trips, want %d", c.call, got, c.want)
				}
			}
		}
	})
}

// The connections of Connect keep their prepared statements and do not ask for their settings. Neither may change a result.
func TestMySQL_ConnectionsOfConnect(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		s, _ := d.connectToMySQL(t, "&autocommit=0&completion_type='CHAIN'")
		checkServesLeases(t, s)
		g := acquire(t, s, "held", "a", time.Hour)
		if r, err := d.newStore(t).Get(bg, "held"); err != nil || r.Token != g.Token {
			t.Errorf("another store sees %+v, error %v, want the committed grant", r, err)
		}

		t.Run("the statements of a connection are bounded", func(t *testing.T) {
			prepared := func() (n int64) {
				must(t, d.QueryRowContext(bg, "SHOW GLOBAL STATUS LIKE 'Prepared_stmt_count'").Scan(new(string), &n))
				return n
			}
			before := prepared()
			var names []string
			for i := range int64(100) {
				names = append(names, formatInt(i))
				_, err := rowdata.For(s).ListTokens(bg, names)
				must(t, err)
			}
			if added := prepared() - before; added > 16 {
				t.Errorf("the server keeps %d more statements", added)
			}
		})
		t.Run("the table is replaced", func(t *testing.T) {
			acquire(t, s, "before", "a", time.Hour)
			d.replaceWithCopy(t, d.table)
			_, err := s.Acquire(bg, "after", "a", time.Hour)
			d.exec(t, requireRepairStatement(t, "Acquire", err))
			acquire(t, s, "after", "a", time.Hour)
		})
		// read_only does not apply to root, so only the condition of each statement stops it.
		t.Run("the server is demoted", func(t *testing.T) {
			if d.dsn == os.Getenv(mysqlDSNEnv) {
				t.Skip("reconfigures the server")
			}
			defer d.exec(t, "SET GLOBAL read_only = 0")
			for name, call := range map[string]func(lease.Grant) error{
				"Renew":   func(g lease.Grant) error { _, err := s.Renew(bg, g, time.Hour); return err },
				"Put":     func(g lease.Grant) error { return s.Put(bg, g, []byte("x")) },
				"Release": func(g lease.Grant) error { return s.Release(bg, g) },
				"Get":     func(g lease.Grant) error { _, err := s.Get(bg, g.Name); return err },
			} {
				d.exec(t, "SET GLOBAL read_only = 0")
				must(t, call(acquire(t, s, name, "a", time.Hour))) // the connection now has the statement
				d.exec(t, "SET GLOBAL read_only = 1")
				updated := "SELECT updated FROM " + d.table + " WHERE name = 'held'"
				before := d.queryCount(t, updated)
				if err := call(g); !errors.Is(err, sqlstore.ErrReadOnly) || !errors.Is(err, lease.ErrUnavailable) || d.queryCount(t, updated) != before {
					t.Errorf("%s: error %v, want sqlstore.ErrReadOnly and an unchanged row", name, err)
				}
			}
		})
	})
}

// Kept statements would use up a limit that an administrator has lowered, and the server would then refuse all others.
func TestMySQL_ALowLimitOfPreparedStatements(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		if d.dsn == os.Getenv(mysqlDSNEnv) {
			t.Skip("reconfigures the server")
		}
		var inUse int64
		must(t, d.QueryRowContext(bg, "SHOW GLOBAL STATUS LIKE 'Prepared_stmt_count'").Scan(new(string), &inUse))
		d.exec(t, "SET GLOBAL max_prepared_stmt_count = "+formatInt(inUse+3))
		defer d.exec(t, "SET GLOBAL max_prepared_stmt_count = DEFAULT")
		s, _ := d.connectToMySQL(t, "")
		checkServesLeases(t, s)
	})
}
