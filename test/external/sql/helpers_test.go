package sqltest

import (
	"database/sql"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// waitTimeout is how long a test waits for an expected event before it fails.
const waitTimeout = 30 * time.Second

var eventually = poll.Every(5*time.Millisecond, waitTimeout)

// forceExpiry ends the lease of name as if its TTL had passed on the database's clock, or that clock had been set
// forward.
func (d database) forceExpiry(t testing.TB, name string) {
	t.Helper()
	d.exec(t, "UPDATE "+d.table+" SET expires = 1 WHERE name = '"+name+"'")
}

// queryCount returns the number that a query returns.
func (d database) queryCount(t testing.TB, query string) (n int64) {
	t.Helper()
	if err := d.QueryRowContext(bg, query).Scan(&n); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return n
}

// awaitExpiry waits until the lease of name has expired, by the database's clock.
func (d database) awaitExpiry(t testing.TB, name string) {
	t.Helper()
	table := d.table
	if d.dialect.String() == "sqlserver" {
		table += " WITH (NOLOCK)" // otherwise it would wait for a transaction that has locked the row
	}
	query := "SELECT count(*) FROM " + table + " WHERE name = '" + name + "' AND expires > " + clockExpression(d.dialect)
	eventually(t, "the end of "+name, func() bool { return d.queryCount(t, query) == 0 })
}

func clockExpression(d sqlstore.Dialect) string {
	switch d.String() {
	case "postgres":
		return "extract(epoch FROM clock_timestamp()) * 1000"
	case "mysql":
		return "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000"
	case "sqlserver":
		return "DATEDIFF_BIG(millisecond, '1970-01-01T00:00:00', SYSUTCDATETIME())"
	}
	return "(julianday('now') - 2440587.5) * 86400000.0"
}

// lockRow locks the row of the lease name without changing it, as an operator's session might. The lock lasts until the
// returned transaction ends.
func (d database) lockRow(t testing.TB, name string) *sql.Tx {
	t.Helper()
	tx := d.begin(t)
	text := "UPDATE " + d.table + " SET updated = updated WHERE name = '" + name + "'"
	if d.dialect.String() == "postgres" {
		text = "SELECT FROM " + d.table + " WHERE name = '" + name + "' FOR UPDATE"
	}
	if _, err := tx.ExecContext(bg, text); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return tx
}

// awaitLockWait waits until a statement is blocked on a lock, on databases that report this.
func (d database) awaitLockWait(t testing.TB) {
	t.Helper()
	query := ""
	switch d.dialect.String() {
	case "postgres":
		query = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%" + d.table + "%'"
	case "mysql":
		// This counter covers the whole server. INNODB_TRX would identify the transaction, but is not refreshed if it
		// is read more than ten times a second, and the tables differ between MariaDB and MySQL.
		eventually(t, "a statement that waits for a lock", func() bool {
			var name string
			var n int64
			if err := d.QueryRowContext(bg, "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'").Scan(&name, &n); err != nil {
				t.Fatal(err)
			}
			return n > 0
		})
		return
	default:
		return
	}
	eventually(t, "a statement that waits for a lock", func() bool { return d.queryCount(t, query) > 0 })
}

// checkLost checks that err reports the loss of g for the given reason.
func checkLost(t testing.TB, what string, err error, g lease.Grant, reason lease.Reason) {
	t.Helper()
	var l *lease.LostError
	if !errors.As(err, &l) {
		t.Fatalf("%s: error %v, want a *lease.LostError", what, err)
	}
	if l.Name != g.Name || l.Owner != g.Owner || l.Token != g.Token || l.Reason != reason {
		t.Errorf("%s: %+v, want name %q, owner %q, token %d, reason %q", what, *l, g.Name, g.Owner, g.Token, reason)
	}
}

// checkTokenIncreased checks that g has a larger token than earlier (G2).
func checkTokenIncreased(t testing.TB, g, earlier lease.Grant) {
	t.Helper()
	if g.Token <= earlier.Token {
		t.Errorf("%q: token %d granted after %d, want a larger one (G2)", g.Name, g.Token, earlier.Token)
	}
}

func formatInt(n int64) string { return strconv.FormatInt(n, 10) }
