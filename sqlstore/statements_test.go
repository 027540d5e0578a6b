package sqlstore

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/lease"
)

var update = flag.Bool("update", false, "write the golden files")

// The golden files have each dialect's statements as they are sent. No test runs on SQL Server itself, so review
// changes to its file against Microsoft's documentation.
func TestDialect_StatementsMatchGoldenFiles(t *testing.T) {
	for _, d := range Dialects() {
		t.Run(d.String(), func(t *testing.T) {
			got := formatStatements(statementsOf(t, d, Config{Table: "app.leases"})) + formatStatements(d.clusterStatements(d.quoteTable("app.leases"+clusterSuffix)))
			got += "-- The statements that delete old rows\n\n" + formatStatements(d.pruneStatements(d.quoteTable("app.leases")))
			if d.batchStatements != nil {
				got += "-- The statements of batches\n\n" + formatStatements(d.batchStatements(d, d.quoteTable("app.leases"), "app.leases"))
			}
			path := filepath.Join("testdata", d.String()+".sql")
			if *update {
				if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if got != string(want) {
				t.Errorf("the statements are not those of %s; if that is meant, run the tests with -update and read the difference\n%s", path, got)
			}
		})
	}
}

func statementsOf(t testing.TB, d Dialect, c Config) statements {
	t.Helper()
	table, err := c.quotedTable(d)
	if err != nil {
		t.Fatal(err)
	}
	return d.statements(table)
}

// formatStatements returns all statements with their names.
func formatStatements(s any) string {
	var b strings.Builder
	v := reflect.ValueOf(s)
	for i := range v.NumField() {
		fmt.Fprintf(&b, "-- %s\n%s;\n\n", v.Type().Field(i).Name, v.Field(i))
	}
	return b.String()
}

// Every statement is defined, and has no unexpanded placeholder.
func TestDialect_StatementsAreComplete(t *testing.T) {
	for _, d := range Dialects() {
		v := reflect.ValueOf(statementsOf(t, d, Config{}))
		for i := range v.NumField() {
			what := fmt.Sprintf("%s: %s", d, v.Type().Field(i).Name)
			text := fmt.Sprint(v.Field(i))
			if len(text) < 10 {
				t.Errorf("%s is missing", what)
			}
			if strings.ContainsAny(text, "{}") {
				t.Errorf("%s has an unexpanded placeholder:\n%s", what, text)
			}
		}
	}
}

// Case 23 on SQL Server, whose clock is constant within a statement. The clock is read only once, in a separate
// statement after the update that takes the lock.
func TestSQLServer_ReadsTheClockAfterTheLock(t *testing.T) {
	s := statementsOf(t, SQLServer, Config{})
	for what, text := range map[string]string{
		"acquire": s.acquire, "renew": s.renew, "put": s.put, "release": s.release, "shorten": s.shorten, "check": s.check,
	} {
		lock, clock := strings.Index(text, "updated = updated + 1"), strings.Index(text, "SYSUTCDATETIME")
		if lock < 0 || clock < lock || !strings.Contains(text[lock:clock], ";") {
			t.Errorf("%s does not lock in one statement and read the clock in a later one:\n%s", what, text)
		}
		if strings.Count(text, "SYSUTCDATETIME") != 1 {
			t.Errorf("%s reads the clock more than once:\n%s", what, text)
		}
		if begins, ends := strings.Count(text, "BEGIN TRANSACTION"), strings.Count(text, "COMMIT TRANSACTION"); begins != ends {
			t.Errorf("%s begins %d transactions and ends %d:\n%s", what, begins, ends, text)
		}
		if strings.Contains(text, "WITH (") {
			t.Errorf("%s relies on a hint:\n%s", what, text)
		}
	}
}

// Case 23 on MySQL: statements must not use the usual time functions, which are evaluated before the wait for a lock.
// They also must not use syntax whose meaning depends on a session setting.
func TestMySQL_StatementsIgnoreSessionSettings(t *testing.T) {
	text := formatStatements(statementsOf(t, MySQL, Config{}))
	_, statements, _ := strings.Cut(text, "-- probe")
	for _, clock := range []string{"UTC_TIMESTAMP", "NOW(", "UNIX_TIMESTAMP", "CURRENT_TIMESTAMP"} {
		if strings.Contains(strings.ReplaceAll(statements, mysqlClockMicros, ""), clock) {
			t.Errorf("%s is read outside of the clock that counts the wait", clock)
		}
	}
	for _, word := range []string{`"`, `\`, "||", "''", "NOT (", "@now"} {
		if strings.Contains(statements, word) {
			t.Errorf("%s means different things in different sessions", word)
		}
	}
}

func TestExpandPlaceholders(t *testing.T) {
	text, args := MySQL.expandPlaceholders("a = ?2 AND b = ?1 OR c = ?2", []any{"one", 2})
	if want := "a = ? AND b = ? OR c = ?"; text != want || !reflect.DeepEqual(args, []any{2, "one", 2}) {
		t.Errorf("%q with %v, want %q with 2, one, 2", text, args, want)
	}
	if text, args := MySQL.expandPlaceholders("SELECT 1", nil); text != "SELECT 1" || len(args) != 0 {
		t.Errorf("%q with %v, want it unchanged", text, args)
	}
}

func TestPrefixRange(t *testing.T) {
	for _, prefix := range []string{"", "a", "é", "a\U0010ffff"} {
		bounds := prefixRange(prefix)
		first, end := bounds[0].(string), bounds[1].(string)
		longest := prefix
		for len(longest)+4 <= lease.MaxNameLen {
			longest += "\U0010ffff"
		}
		if first != prefix || longest >= end || (prefix == "a" && end >= "b") {
			t.Errorf("names that begin with %q: got %q to %q", prefix, first, end)
		}
	}
}

func TestMySQLLikePattern(t *testing.T) {
	if got, want := mysqlLikePattern(`50%_of! \`)[0], `50!%!_of!! \%`; got != want {
		t.Errorf("pattern %q, want %q", got, want)
	}
}

func TestSQLServerLikePattern(t *testing.T) {
	if got, want := sqlserverLikePattern(`50%_of [a] \`)[0], `50\%\_of \[a] \\%`; got != want {
		t.Errorf("pattern %q, want %q", got, want)
	}
}
