package guide

import (
	"context"
	"database/sql"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// The parameters that docs/guides/databases.md gives for a DSN end the transaction of a frozen holder, here after 3 s.
// The module integration/pgx tests the limits for PostgreSQL.
func TestStall_LimitsInTheDSNUnblockTheSuccessor(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts servers")
	}
	page, err := os.ReadFile("../../../docs/guides/databases.md")
	check(t, err)
	for name, start := range map[string]func() (*servers.Server, error){"MariaDB": servers.MariaDB, "MySQL": servers.MySQL} {
		t.Run(name, func(t *testing.T) {
			row := regexp.MustCompile(`\| ` + name + " \\| `(.*?)`").FindSubmatch(page)
			if row == nil {
				t.Fatal("the guide has no parameters for this database")
			}
			server := servers.Require(t, start)
			t.Cleanup(func() { check(t, server.Close()) })
			holderDSN := server.DSN + "&" + strings.ReplaceAll(string(row[1]), "=30", "=3")
			t.Run("between statements", func(t *testing.T) { testStalledHolder(t, holderDSN, server.DSN, "") })
			t.Run("reading rows", func(t *testing.T) {
				testStalledHolder(t, holderDSN, server.DSN, "SELECT repeat('x', 500000) FROM information_schema.collations")
			})
		})
	}
}

// testStalledHolder lets a holder pass its check, start the query unless it is empty, and then stall.
func testStalledHolder(t *testing.T, holderDSN, successorDSN, query string) {
	const table = fence.Table("stall_marks")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	open := func(dsn string) *sql.DB {
		db, err := sql.Open("mysql", dsn)
		check(t, err)
		t.Cleanup(func() { db.Close() })
		return db
	}
	beginFenced := func(db *sql.DB, token uint64) *sql.Tx {
		tx, err := db.BeginTx(ctx, nil)
		check(t, err)
		check(t, table.Check(ctx, tx, "orders", token))
		return tx
	}
	db := open(successorDSN)
	for _, statement := range []string{"DROP TABLE IF EXISTS " + string(table), table.Create()} {
		_, err := db.ExecContext(ctx, statement)
		check(t, err)
	}

	holder := beginFenced(open(holderDSN), 1)
	if query != "" {
		rows, err := holder.QueryContext(ctx, query)
		check(t, err)
		defer rows.Close()
	}
	check(t, beginFenced(db, 2).Commit())
	if query == "" && holder.Commit() == nil {
		t.Error("the stalled holder has committed")
	}
}
