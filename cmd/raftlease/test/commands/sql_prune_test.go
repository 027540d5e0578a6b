package commands_test

import (
	"database/sql"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// newTableWithFreeRows returns the environment for a SQLite table with 1,200 rows that were released age ago.
func newTableWithFreeRows(t *testing.T, table string, age time.Duration) (env map[string]string) {
	file := filepath.Join(t.TempDir(), "leases.db")
	env = map[string]string{"RAFTLEASE_STORE": "sqlite:" + file + "?_pragma=synchronous(off)", "RAFTLEASE_TABLE": table}
	clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_, err = db.Exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1200)
INSERT INTO `+table+` SELECT 'order/' || i, '', i, 0, 0, 0, NULL, ? FROM n`, time.Now().Add(-age).UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	return env
}

func TestCommand_SQLPrune(t *testing.T) {
	env := newTableWithFreeRows(t, "raftlease", 10*24*time.Hour)
	clitest.MustAcquire(t, env, "order/7", "a")
	if out := clitest.Run(t, env, "sql", "check").Want(t, cli.ExitOK).Out; !strings.Contains(out, "1199") || !strings.Contains(out, "Retention") {
		t.Errorf("sql check does not mention the old rows:\n%s", out)
	}
	clitest.Run(t, env, "sql", "seal").Want(t, cli.ExitOK)
	clitest.Run(t, env, "sql", "prune", "--older-than", "1m").Want(t, cli.ExitUnavailable, "sealed", "sql unseal")
	clitest.Run(t, env, "sql", "unseal").Want(t, cli.ExitOK)

	got := clitest.Run(t, env, "sql", "prune", "--older-than", "1d", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)
	if got["deleted"] != 1199.0 || got["table"] != "raftlease" {
		t.Errorf("JSON %v, want 1199 deleted rows", got)
	}
	clitest.Run(t, env, "acquire", "order/7", "--owner", "b").Want(t, cli.ExitHeld)
	if out := clitest.Run(t, env, "sql", "prune", "--older-than", "1m").Want(t, cli.ExitOK).Out; !strings.HasPrefix(out, "Deleted 0 of") {
		t.Errorf("the second pass printed %q", out)
	}
	if out := clitest.Run(t, env, "sql", "check").Want(t, cli.ExitOK).Out; strings.Contains(out, "Retention") {
		t.Errorf("sql check mentions old rows after their deletion:\n%s", out)
	}
}

func TestCommand_SQLPruneRejectsBadInput(t *testing.T) {
	env := map[string]string{"RAFTLEASE_STORE": "sqlite:" + clitest.WriteTempFile(t, "leases.db", "", 0o600)}
	clitest.Run(t, env, "sql", "prune").Want(t, cli.ExitUsage, "--older-than is required")
	clitest.Run(t, env, "sql", "prune", "--older-than", "59s").Want(t, cli.ExitUsage, "--older-than", "59s", "at least 1m")
	clitest.Run(t, env, "sql", "prune", "--older-than", "1h").Want(t, cli.ExitUnavailable, "sql create")
}

func TestCommand_SQLPruneDryRun(t *testing.T) {
	env := newTableWithFreeRows(t, "raftlease", 48*time.Hour)
	got := clitest.Run(t, env, "sql", "prune", "--older-than", "1m", "--dry-run", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)
	want := map[string]any{"table": "raftlease", "olderThan": 60000.0, "dryRun": true, "read": 1200.0, "old": 1200.0, "deleted": 0.0}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("JSON %v, want %v", got, want)
	}
	for _, step := range []struct{ args, want string }{
		{"180d --dry-run", "Would delete 0 of 1200 rows from table raftlease (older than 180 days).\n"},
		{"6m --dry-run", "Would delete 1200 of 1200 rows from table raftlease (older than 6 minutes).\n"},
		{"6m", "Deleted 1200 of 1200 rows from table raftlease (older than 6 minutes).\n"},
		{"36h", "Deleted 0 of 0 rows from table raftlease (older than 1 day 12 hours).\n"}, // only the cursor is left
	} {
		if out := clitest.Run(t, env, strings.Fields("sql prune --older-than "+step.args)...).Want(t, cli.ExitOK).Out; out != step.want {
			t.Errorf("%s: got %q, want %q", step.args, out, step.want)
		}
	}
}

func TestCommand_SQLPruneSuggestsOnlyAgesThatItAccepts(t *testing.T) {
	prune := append(clitest.SQLiteFlags(t), "sql", "prune", "--older-than")
	duration := regexp.MustCompile(`\d[\w.]*`)
	clitest.Run(t, nil, append(prune, "1M 15d")...).Want(t, cli.ExitUsage, "M could also mean months")
	for _, bad := range []string{"30", "30s", "1,5h", "6M", "6 months", "1d, 7d", "-1d"} {
		_, allowed, _ := strings.Cut(clitest.Run(t, nil, append(prune, bad)...).Want(t, cli.ExitUsage, "such as").Err, "want")
		for _, age := range duration.FindAllString(allowed, -1) {
			clitest.Run(t, nil, append(prune, age)...).Want(t, cli.ExitOK)
		}
	}
}

// The command that "sql check" advises deletes the rows that it has counted, and the default Retention leaves none to count.
func TestCommand_SQLCheckAgreesWithItsAdvice(t *testing.T) {
	pruned := newTableWithFreeRows(t, "locks", 7*24*time.Hour+2*time.Hour)
	if out := clitest.Run(t, pruned, "sql", "check").Want(t, cli.ExitOK).Out; strings.Contains(out, "old rows") {
		t.Errorf("sql check reports rows that the next pass deletes:\n%s", out)
	}
	env := newTableWithFreeRows(t, "locks", 8*24*time.Hour+time.Minute)
	out := clitest.Run(t, env, "sql", "check").Want(t, cli.ExitOK).Out
	advice := regexp.MustCompile(`at least 1200 .* run: raftlease (.*) …`).FindStringSubmatch(out)
	if advice == nil {
		t.Fatalf("sql check gives no advice about 1200 rows:\n%s", out)
	}
	out = clitest.Run(t, nil, append(strings.Fields(advice[1]), env["RAFTLEASE_STORE"])...).Want(t, cli.ExitOK).Out
	if !strings.HasPrefix(out, "Deleted 1200 ") {
		t.Errorf("%s printed %q", advice[1], out)
	}
}

func TestCommand_SQLPruneThatFailsHalfwaySaysSoInJSON(t *testing.T) {
	env := newTableWithFreeRows(t, "raftlease", 48*time.Hour)
	db, err := sql.Open("sqlite", strings.TrimPrefix(env["RAFTLEASE_STORE"], "sqlite:"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(`CREATE TRIGGER outage BEFORE DELETE ON raftlease WHEN old.name = 'order/999' BEGIN SELECT raise(ABORT, 'outage'); END`); err != nil {
		t.Fatal(err)
	}
	got := clitest.Run(t, env, "sql", "prune", "--older-than", "1d", "-o", "json")
	if got.Code == cli.ExitOK || !strings.Contains(got.Out, "stopped after deleting") || strings.Contains(got.Err, cli.NotExecuted) {
		t.Errorf("got %+v, want a failure that counts the deleted rows", got)
	}
}
