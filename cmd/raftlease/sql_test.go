package main

import (
	"strings"
	"testing"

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
				r := runCLI(t, nil, args...).want(t, exitOK)
				if r.out != want || r.err != "" {
					t.Errorf("stdout %q\nand stderr %q, want %q and nothing", r.out, r.err, want)
				}
				got := runCLI(t, nil, append(args, "-o", "json")...).want(t, exitOK).parseJSON(t)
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
	runCLI(t, nil, schema...).want(t, exitUsage, "dialect")
	runCLI(t, nil, append(schema, "--dialect", "oracle")...).want(t, exitUsage, `"oracle"`, "postgres, sqlserver, sqlite, mysql")
	r := runCLI(t, nil, append(schema, "--dialect", "postgres", "--table", `a"; DROP TABLE b`)...)
	r.want(t, exitUsage, "table", `DROP TABLE b`, "letters, digits and underscores")
	if strings.Contains(r.out, "CREATE") {
		t.Errorf("a schema was printed for an invalid table name: %s", r.out)
	}
	runCLI(t, nil, "sql").want(t, exitOK)
	runCLI(t, nil, "sql", "nonsense").want(t, exitUsage, "nonsense", "schema")
}
