package programs

import (
	"database/sql"
	"os"
	"regexp"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
	"github.com/raftlease/raftlease/sqlstore"
)

// documentedDSN returns the DSN that the guide prints, for a new directory.
func documentedDSN(t *testing.T) string {
	t.Helper()
	const guide = "../../../docs/guides/choosing-a-store.md"
	text, err := os.ReadFile(guide)
	must(t, err)
	match := regexp.MustCompile(`dsn := dir \+ "(.+)"\n.*Connect\(ctx, "sqlite", dsn\)`).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s does not connect to SQLite", guide)
	}
	return t.TempDir() + string(match[1])
}

// deploySQLite lets the replicas share a file. A long write by another program takes the place of a partition.
func deploySQLite(t *testing.T, run program) {
	dsn := documentedDSN(t)
	other, err := sql.Open("sqlite", dsn+"&_txlock=immediate")
	must(t, err)
	defer other.Close()
	var write *sql.Tx
	d := deployment{cutsAll: true, setCut: func(_ int, cut bool) {
		if cut && write == nil {
			write, err = other.Begin()
		} else if !cut && write != nil {
			write, err = nil, write.Rollback()
		}
		must(t, err)
	}}
	for i := range replicas {
		d.stores[i] = connect(t, "sqlite", dsn, sqlstore.DefaultTable)
	}
	run(t, d)
}

func deploySQLiteInMemory(t *testing.T, run program) {
	shared := connect(t, "sqlite", ":memory:", sqlstore.DefaultTable)
	var d deployment
	for i := range replicas {
		d.stores[i] = &struct{ *sqlstore.Store }{shared}
	}
	run(t, d)
}

func TestSQLite_ContractAsDocumented(t *testing.T) {
	skipIfShort(t)
	for name, dsn := range map[string]string{"file": documentedDSN(t), "memory": ":memory:"} {
		t.Run(name, func(t *testing.T) {
			leasetest.Suite{
				Patience: 2 * time.Minute,
				Open:     func(t testing.TB) lease.Store { return connect(t, "sqlite", dsn, sqlstore.DefaultTable) },
			}.Run(t)
		})
	}
}
