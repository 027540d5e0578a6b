package database

import (
	"database/sql"
	"database/sql/driver"
	"testing"

	"modernc.org/sqlite"

	"github.com/raftlease/raftlease/sqlstore"
)

func init() {
	for name, value := range map[string]driver.Value{"DB_NAME": "orders", "DB_ID": int64(5)} {
		sqlite.MustRegisterScalarFunction(name, 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) { return value, nil })
	}
}

// SQLite imitates the catalog of Azure SQL Database. There, DB_ID() is unique only within a database or an elastic pool, and
// can differ from the database_id in sys.databases, which is unique within the logical server.
func TestFindUnsafeSettings_FindsItsOwnDatabaseOnAzure(t *testing.T) {
	for rows, want := range map[string]int{
		"(7, 'orders', 'FORCED'), (5, 'other', 'DISABLED')": 1,
		"(7, 'orders', 'DISABLED'), (5, 'other', 'FORCED')": 0,
	} {
		db, err := sql.Open("sqlite", ":memory:")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		db.SetMaxOpenConns(1) // each connection has its own memory
		_, err = db.Exec(`ATTACH ':memory:' AS sys; CREATE TABLE sys.databases (database_id, name, delayed_durability_desc);
			INSERT INTO sys.databases VALUES ` + rows)
		if err != nil {
			t.Fatal(err)
		}
		if got := FindUnsafeSettings(t.Context(), db, sqlstore.SQLServer); len(got) != want {
			t.Errorf("with the databases %s: got %q, want %d settings", rows, got, want)
		}
	}
}
