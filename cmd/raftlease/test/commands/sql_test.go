package commands_test

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/sqlstore"
)

// "sql schema" prints exactly the store's own CREATE statement, because users pipe the output into databases and
// migrations.
func TestCommand_SQLSchema(t *testing.T) {
	for _, d := range sqlstore.Dialects() {
		for _, table := range []string{"", "jobs.leases"} {
			t.Run(d.String()+" "+table, func(t *testing.T) {
				args := []string{"sql", "schema", "--dialect", d.String()}
				if table != "" {
					args = append(args, "--table", table)
				}
				want, err := d.Schema(table)
				if err != nil {
					t.Fatal(err)
				}
				r := clitest.Run(t, nil, args...).Want(t, cli.ExitOK)
				if r.Out != want || r.Err != "" {
					t.Errorf("stdout %q\nand stderr %q, want %q and nothing", r.Out, r.Err, want)
				}
				got := clitest.Run(t, nil, append(args, "-o", "json")...).Want(t, cli.ExitOK).ParseJSON(t)
				if table == "" {
					table = sqlstore.DefaultTable
				}
				if got["schema"] != want || got["dialect"] != d.String() || got["table"] != table {
					t.Errorf("JSON %v, want dialect %q, table %q and the same schema", got, d, table)
				}
			})
		}
	}
}

func TestCommand_SQLSchemaRejectsBadInput(t *testing.T) {
	schema := []string{"sql", "schema"}
	clitest.Run(t, nil, schema...).Want(t, cli.ExitUsage, "dialect")
	clitest.Run(t, nil, append(schema, "--dialect", "oracle")...).Want(t, cli.ExitUsage, `"oracle"`, "postgres, sqlserver, sqlite, mysql")
	r := clitest.Run(t, nil, append(schema, "--dialect", "postgres", "--table", `a"; DROP TABLE b`)...)
	r.Want(t, cli.ExitUsage, "table", `DROP TABLE b`, "letters, digits and underscores")
	if strings.Contains(r.Out, "CREATE") {
		t.Errorf("a schema was printed for an invalid table name: %s", r.Out)
	}
	clitest.Run(t, nil, "sql").Want(t, cli.ExitOK)
	clitest.Run(t, nil, "sql", "nonsense").Want(t, cli.ExitUsage, "nonsense", "schema")
}
