package commands_test

import (
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestCommand_NamesTheTableThatAnEmptyFlagSelects(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_STORE": clitest.SQLiteFlags(t)[1], "RAFTLEASE_TABLE": "staging", "RAFTLEASE_OUTPUT": "json"}
	for want, args := range map[string][]string{
		"raftlease":         {"sql", "seal", "--table", ""},
		"raftlease_cluster": {"sql", "schema", "--dialect", "sqlite", "--cluster", "--table", ""},
	} {
		if got := clitest.Run(t, env, args...).Want(t, cli.ExitOK, "warning: --table is empty").ParseJSON(t)["table"]; got != want {
			t.Errorf("%q reports the table %q, want %q", args, got, want)
		}
	}
}

// These empty values have no default.
func TestCommand_RejectsAnEmptyAddress(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_STORE": clitest.SQLiteFlags(t)[1]}
	clitest.Run(t, env, "ls", "--addr", "").Want(t, cli.ExitUsage, "--addr")
	clitest.Run(t, env, "sql", "seal", "--store", "").Want(t, cli.ExitUsage, "--store")
	clitest.Run(t, env, "sql", "check", "").Want(t, cli.ExitUsage, "want a database URL")
}
