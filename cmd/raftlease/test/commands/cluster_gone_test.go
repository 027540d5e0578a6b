package commands_test

import (
	"database/sql"
	"path/filepath"
	"slices"
	"strings"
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

// A declaration cannot be undone, and those of b and c together end the cluster.
func TestClusterGone_ChecksAllPlacesAndSaysWhatItHasDeclared(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "app.db")
	db, err := sql.Open("sqlite", file+"?_pragma=journal_mode(wal)")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	registry := sqlstore.Config{Timeout: time.Hour}.Cluster(db, sqlstore.SQLite, "orders").Registry()
	voters := []cluster.Voter{{Server: "1", Place: "a/1"}, {Server: "2", Place: "b/2"}, {Server: "3", Place: "c/3"}}
	if err := registry.Swap(t.Context(), cluster.Record{}, cluster.Record{Cluster: "x", Voters: [][]cluster.Voter{voters}}); err != nil {
		t.Fatal(err)
	}
	wantGone := func(want ...string) {
		t.Helper()
		for _, v := range voters {
			if gone, err := registry.Gone(t.Context(), v.Place); err != nil || gone != slices.Contains(want, v.Place) {
				t.Errorf("%s is gone: %t (%v), want that only %v are", v.Place, gone, err, want)
			}
		}
	}
	env := map[string]string{"RAFTLEASE_CLUSTER": "sqlite:" + file + "#orders"}
	clitest.Run(t, env, "cluster", "gone", "b/2", "c/3", "typo/1", "").Want(t, cli.ExitFailed, "nothing was declared", `"typo/1", ""`, "a/1, b/2, c/3")
	wantGone()

	// A trigger refuses the second declaration. A running voter would do so too, but only for ten seconds of real time.
	if _, err := db.Exec(`CREATE TRIGGER outage BEFORE INSERT ON raftlease_cluster WHEN new.name = 'orders/1' BEGIN SELECT raise(ABORT, 'outage'); END`); err != nil {
		t.Fatal(err)
	}
	const declared = "declared b/2 permanently lost, and then failed at a/1"
	if got := clitest.Run(t, env, "cluster", "gone", "b/2", "a/1", "c/3", "-o", "json").Want(t, cli.ExitFailed, declared); !strings.Contains(got.Out, declared) {
		t.Errorf("the JSON does not name the declared disk: %s", got.Out)
	}
	wantGone("b/2")

	clitest.Run(t, env, "cluster", "gone", "b/2", "c/3", "--service-table", "").Want(t, cli.ExitUsage, "--service-table is empty")
	wantGone("b/2")
	clitest.Run(t, env, "cluster", "gone", "b/2", "c/3").Want(t, cli.ExitOK)
	wantGone("b/2", "c/3")
}
