package commands_test

import (
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/sqlstore"
)

func TestClusterGone_FindsTheRecordOfAService(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "app.db")
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	for table, place := range map[string]string{"": "node/1", "app": "service/1"} {
		registry := sqlstore.Config{Table: table, Timeout: time.Hour}.Cluster(db, sqlstore.SQLite, "orders").Registry()
		record := cluster.Record{Cluster: "x", Voters: [][]cluster.Voter{{{Server: "1", Place: place}}}}
		if err := registry.Swap(t.Context(), cluster.Record{}, record); err != nil {
			t.Fatal(err)
		}
	}
	db.Close()
	env := map[string]string{"RAFTLEASE_CLUSTER": "sqlite:" + file + "#orders"}
	clitest.Run(t, env, "cluster", "gone", "service/1", "--service-table", "app").Want(t, cli.ExitOK)
	// A script may pass the same --table to every command, and "raftlease node" ignores it.
	clitest.Run(t, env, "cluster", "gone", "node/1", "--table", "app").Want(t, cli.ExitOK)
	clitest.Run(t, env, "cluster", "gone", "service/1", "--service-table", "other").Want(t, cli.ExitFailed, "other_cluster", "--service-table")
	clitest.Run(t, env, "cluster", "gone", "service/1", "--service-table", "my-app").Want(t, cli.ExitUsage, `--service-table is "my-app"`)
}
