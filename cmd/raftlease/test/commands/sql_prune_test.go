package commands_test

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// newTableWithOldRows returns the environment for a SQLite table with 1,200 rows that were released in 1970.
func newTableWithOldRows(t *testing.T) (env map[string]string) {
	file := filepath.Join(t.TempDir(), "leases.db")
	env = map[string]string{"RAFTLEASE_STORE": "sqlite:" + file + "?_pragma=synchronous(off)"}
	clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_, err = db.Exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1200)
INSERT INTO raftlease SELECT 'order/' || i, '', i, 0, 0, 0, NULL, 0 FROM n`)
	if err != nil {
		t.Fatal(err)
	}
	return env
}

func TestCommand_SQLPrune(t *testing.T) {
	env := newTableWithOldRows(t)
	clitest.MustAcquire(t, env, "order/7", "a")
	if out := clitest.Run(t, env, "sql", "check").Want(t, cli.ExitOK).Out; !strings.Contains(out, "1199") || !strings.Contains(out, "Retention") {
		t.Errorf("sql check does not mention the old rows:\n%s", out)
	}
	clitest.Run(t, env, "sql", "seal").Want(t, cli.ExitOK)
	clitest.Run(t, env, "sql", "prune", "--older-than", "1m").Want(t, cli.ExitUnavailable, "sealed", "sql unseal")
	clitest.Run(t, env, "sql", "unseal").Want(t, cli.ExitOK)

	got := clitest.Run(t, env, "sql", "prune", "--older-than", "1d", "-o", "json").Want(t, cli.ExitOK, "so far").ParseJSON(t)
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
