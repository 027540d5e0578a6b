package commands_test

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestCommand_SQLSeal(t *testing.T) {
	t.Chdir(t.TempDir())
	env := map[string]string{"RAFTLEASE_STORE": "sqlite:leases.db"}
	clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
	clitest.Run(t, env, "sql", "seal", "--table", "other").Want(t, cli.ExitUnavailable, "table is missing")
	putAndRelease(t, env, "job", "row 7")
	if r := clitest.Run(t, env, "sql", "seal").Want(t, cli.ExitOK); r.Err != "" || !strings.Contains(r.Out, "is sealed") {
		t.Errorf("stdout %q and stderr %q, want a confirmation and no warning", r.Out, r.Err)
	}

	clitest.Run(t, env, "acquire", "job", "--owner", "x").Want(t, cli.ExitUnavailable, "was sealed", "raftlease sql unseal")
	if got := clitest.Run(t, env, "sql", "check", "-o", "json").Want(t, cli.ExitUnavailable).Out; !strings.Contains(got, `"sealed": true`) {
		t.Errorf("sql check does not report the seal: %s", got)
	}
	if got := clitest.Run(t, env, "get", "job").Want(t, cli.ExitOK).Out; !strings.Contains(got, "row 7") {
		t.Errorf("get: %s", got)
	}
	clitest.Run(t, env, "snapshot", "save", "backup").Want(t, cli.ExitOK)
	clitest.Run(t, env, "snapshot", "restore", "backup", "--wait", "1h").Want(t, cli.ExitUnavailable, "was sealed")

	if got := clitest.Run(t, env, "sql", "unseal", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t); got["sealed"] != false || got["table"] != "raftlease" {
		t.Errorf("unseal: %v", got)
	}
	clitest.MustAcquire(t, env, "job", "x")
	clitest.Run(t, env, "sql", "seal").Want(t, cli.ExitOK, "warning", "1 held lease")
}

// The seal is two triggers, and the name of the second is taken. The first already stops every renewal.
func TestCommand_SQLSealThatFailsHalfwayHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_STORE": clitest.SQLiteFlags(t)[1]}
	db, err := sql.Open("sqlite", strings.TrimPrefix(env["RAFTLEASE_STORE"], "sqlite:"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(`CREATE TABLE other (id); CREATE TRIGGER raftlease_sealed_insert BEFORE INSERT ON other BEGIN SELECT 1; END`); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t, env, "sql", "seal").Want(t, cli.ExitOutcomeUnknown, "may have taken effect")
}
