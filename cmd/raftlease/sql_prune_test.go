package main

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"
)

// newTableWithOldRows returns the environment for a SQLite table with 1,200 rows that were released in 1970.
func newTableWithOldRows(t *testing.T) (env map[string]string) {
	file := filepath.Join(t.TempDir(), "leases.db")
	env = map[string]string{"RAFTLEASE_STORE": "sqlite:" + file + "?_pragma=synchronous(off)"}
	runCLI(t, env, "sql", "create").want(t, exitOK)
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
	mustAcquire(t, env, "order/7", "a")
	if out := runCLI(t, env, "sql", "check").want(t, exitOK).out; !strings.Contains(out, "1199") || !strings.Contains(out, "Retention") {
		t.Errorf("sql check does not mention the old rows:\n%s", out)
	}
	runCLI(t, env, "sql", "seal").want(t, exitOK)
	runCLI(t, env, "sql", "prune", "--older-than", "1m").want(t, exitUnavailable, "sealed", "sql unseal")
	runCLI(t, env, "sql", "unseal").want(t, exitOK)

	got := runCLI(t, env, "sql", "prune", "--older-than", "1d", "-o", "json").want(t, exitOK, "so far").parseJSON(t)
	if got["deleted"] != 1199.0 || got["table"] != "raftlease" {
		t.Errorf("JSON %v, want 1199 deleted rows", got)
	}
	runCLI(t, env, "acquire", "order/7", "--owner", "b").want(t, exitHeld)
	if out := runCLI(t, env, "sql", "prune", "--older-than", "1m").want(t, exitOK).out; !strings.HasPrefix(out, "Deleted 0 of") {
		t.Errorf("the second pass printed %q", out)
	}
	if out := runCLI(t, env, "sql", "check").want(t, exitOK).out; strings.Contains(out, "Retention") {
		t.Errorf("sql check mentions old rows after their deletion:\n%s", out)
	}
}

func TestCommand_SQLPruneRejectsBadInput(t *testing.T) {
	env := map[string]string{"RAFTLEASE_STORE": "sqlite:" + filepath.Join(t.TempDir(), "leases.db")}
	runCLI(t, env, "sql", "prune").want(t, exitUsage, "--older-than is required")
	runCLI(t, env, "sql", "prune", "--older-than", "59s").want(t, exitUsage, "--older-than", "59s", "at least 1m")
	runCLI(t, env, "sql", "prune", "--older-than", "1h").want(t, exitUnavailable, "sql create")
}
