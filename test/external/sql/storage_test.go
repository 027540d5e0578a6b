package sqltest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/sqlstore"
)

// The store refuses a server that logs statements, and accepts a new connection once that is repaired.
func TestStore_RefusesAStatementLog(t *testing.T) {
	server := startPrivateServer(t, servers.MySQL)
	admin := open(t, sqlstore.MySQL, "mysql", server.DSN, sqlstore.DefaultTable)
	admin.newStore(t)
	admin.exec(t, "SET GLOBAL binlog_format = STATEMENT")
	s := open(t, sqlstore.MySQL, "mysql", server.DSN, admin.table).unmigratedStore(t)
	if _, err := s.Acquire(bg, "job", "a", time.Hour); !errors.Is(err, sqlstore.ErrUnsafeTable) || !strings.Contains(err.Error(), "restart the service") {
		t.Fatalf("error %v, want sqlstore.ErrUnsafeTable with the advice to restart", err)
	}
	admin.exec(t, "SET GLOBAL binlog_format = MIXED")
	acquire(t, s, "job", "a", time.Hour)

	// With MIXED, the server logs the rows of every write, also when a prepared statement is executed again.
	s, _ = admin.connectToMySQL(t, "")
	for range 3 {
		g, err := s.Renew(bg, acquire(t, s, "other", "a", time.Hour), time.Hour)
		must(t, errors.Join(err, s.Put(bg, g, []byte("x")), s.Release(bg, g)))
	}
	events, err := admin.QueryContext(bg, "SHOW BINLOG EVENTS")
	must(t, err)
	defer events.Close()
	updates := 0
	for events.Next() {
		var kind, text string
		must(t, events.Scan(new(any), new(any), &kind, new(any), new(any), &text))
		if kind == "Update_rows" {
			updates++
		}
		if strings.Contains(text, "SYSDATE") {
			t.Errorf("the log has a statement: %s", text)
		}
	}
	if updates < 9 || events.Err() != nil {
		t.Errorf("the log has %d updates of rows, error %v, want at least 9", updates, events.Err())
	}
}

// A tool that copies a table between databases can choose types that change data, or that take two names for one.
func TestStore_RefusesInexactColumns(t *testing.T) {
	for name, changes := range map[string][]string{
		"postgres":  {"ALTER data TYPE text", "ALTER name TYPE text COLLATE ignoring_case"},
		"mariadb":   {"MODIFY data mediumtext", "MODIFY name varchar(255) NOT NULL", "MODIFY owner varchar(255) NOT NULL"},
		"mysql":     {"MODIFY data mediumtext", "MODIFY name varchar(255) NOT NULL", "MODIFY owner varchar(255) NOT NULL"},
		"sqlite":    {"COLLATE NOCASE"},
		"sqlserver": {"COLLATE SQL_Latin1_General_CP1_CI_AS"},
	} {
		for _, change := range changes {
			t.Run(name+"/"+change, func(t *testing.T) {
				d := databaseOpeners[name](t)
				s := d.unmigratedStore(t)
				if strings.Contains(change, "ignoring_case") {
					d.exec(t, "CREATE COLLATION IF NOT EXISTS ignoring_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
				}
				if strings.HasPrefix(change, "COLLATE") {
					d.exec(t, strings.NewReplacer("COLLATE BINARY", change, "COLLATE Latin1_General_100_BIN2", change).Replace(s.Schema()))
				} else {
					d.exec(t, s.Schema())
					d.exec(t, "ALTER TABLE "+d.table+" "+change)
				}
				if _, err := s.Acquire(bg, "job", "a", time.Hour); !errors.Is(err, sqlstore.ErrUnsafeTable) {
					t.Errorf("Acquire: error %v, want sqlstore.ErrUnsafeTable", err)
				}
				if got, _ := s.Diagnose(bg); got.Fits || !strings.Contains(got.Refusal, "sql schema") {
					t.Errorf("Diagnose: %+v, want the refusal with its remedy", got)
				}
			})
		}
	}
}

func TestMySQL_AcceptsOtherExactColumns(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		d.newStore(t)
		const text = " varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL"
		d.exec(t, "ALTER TABLE "+d.table+" MODIFY name"+text+", MODIFY owner"+text+", MODIFY data longblob")
		s := d.newStore(t)
		checkServesLeases(t, s)
		for i, name := range []string{"aB", "Ab", "äb"} {
			acquire(t, s, name, formatInt(int64(i)), time.Hour)
		}
	})
}

// The check of a lease table's columns must not apply to the cluster table.
func TestCluster_ColumnsAreNotThoseOfALeaseTable(t *testing.T) {
	forEachDatabaseIn(t, []string{"sqlite", "postgres", "mariadb", "mysql"}, func(t *testing.T, d database) {
		r := sqlstore.Config{Table: d.table}.Cluster(d.DB, d.dialect, "orders").Registry()
		must(t, r.Swap(bg, cluster.Record{}, cluster.Record{Cluster: "c"}))
	})
}
