package sqltest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// checkSecondHolderRefused acquires a name that is not ASCII through both stores. The second must find it held, or be
// refused with the cause if there is one.
func checkSecondHolderRefused(t *testing.T, first, second *sqlstore.Store, cause string) {
	t.Helper()
	acquire(t, first, "café", "a", time.Hour)
	if list, err := first.List(bg, "caf"); len(list) != 1 || err != nil {
		t.Errorf("List: %+v, error %v, want the lease", list, err)
	}
	want := lease.ErrHeld
	if cause != "" {
		want = sqlstore.ErrUnsafeTable
	}
	if _, err := second.Acquire(bg, "café", "b", time.Hour); !errors.Is(err, want) || !strings.Contains(err.Error(), cause) {
		t.Errorf("the second owner has the error %v, want %v with %q", err, want, cause)
	}
	if d, _ := second.Diagnose(bg); d.Fits != (cause == "") {
		t.Errorf("Diagnose: %+v", d)
	}
}

// G1: by default, the server stores the bytes that pgx sends, and converts those of lib/pq from UTF8.
func TestEncoding_PostgresGivesANameOneHolder(t *testing.T) {
	admin := openPostgres(t)
	for _, c := range []struct{ encoding, driver, settings, cause string }{
		{"UTF8", "postgres", "", ""},
		{"UTF8", "pgx", " client_encoding=UNICODE", ""}, // as in PgBouncer's sample configuration
		{"UTF8", "pgx", " client_encoding=utf-8", ""},
		{"UTF8", "pgx", " client_encoding=LATIN1", "client_encoding is LATIN1, and the database has the encoding UTF8"},
		{"SQL_ASCII", "postgres", "", ""},
		{"LATIN1", "pgx", " client_encoding=UTF8", "client_encoding is UTF8, and the database has the encoding LATIN1"},
		{"WIN1251", "postgres", "", "client_encoding is UTF8"},
	} {
		t.Run(c.encoding+" "+c.driver+c.settings, func(t *testing.T) {
			name := uniqueTable()
			admin.exec(t, "CREATE DATABASE "+name+" ENCODING '"+c.encoding+"' TEMPLATE template0 LOCALE 'C'")
			dsn := admin.dsn + " dbname=" + name
			first := open(t, sqlstore.Postgres, "pgx", dsn, name).newStore(t)
			second := open(t, sqlstore.Postgres, c.driver, dsn+c.settings, name).unmigratedStore(t)
			if c.encoding == "WIN1251" { // it cannot represent the name, so only the check of the table can be tested
				if err := second.Verify(bg); !errors.Is(err, sqlstore.ErrUnsafeTable) || !strings.Contains(err.Error(), c.cause) {
					t.Errorf("error %v, want sqlstore.ErrUnsafeTable with %q", err, c.cause)
				}
				return
			}
			checkSecondHolderRefused(t, first, second, c.cause)
		})
	}
}

// G1: the server converts names only for a column that has a character set.
func TestEncoding_MySQLGivesANameOneHolder(t *testing.T) {
	for name, openWith := range map[string]func(testing.TB, string) database{"mariadb": openMariaDBWith, "mysql": openMySQLWith} {
		for column, cause := range map[string]string{
			"varbinary(255)": "",
			"varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin": "the character set is latin1",
		} {
			t.Run(name+"/"+column, func(t *testing.T) {
				d, latin1 := openWith(t, ""), openWith(t, "&charset=latin1&collation=latin1_swedish_ci")
				d.newStore(t)
				d.exec(t, "ALTER TABLE "+d.table+" MODIFY name "+column+" NOT NULL")
				latin1.table = d.table
				checkSecondHolderRefused(t, d.newStore(t), latin1.unmigratedStore(t), cause)
			})
		}
	}
}
