package guide

// These tests check the schema that the recipe in docs/guides/migrations.md leaves in the database.

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"regexp"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/pressly/goose/v3"
)

// newRelease returns the goose of a release with these migrations. Each creates one table, such as t10.
func (d *migratedDatabase) newRelease(outOfOrder bool, versions ...int64) *goose.Provider {
	var migrations []*goose.Migration
	for _, v := range versions {
		up, down := fmt.Sprintf("CREATE TABLE t%d (id int)", v), fmt.Sprintf("DROP TABLE t%d", v)
		migrations = append(migrations, goose.NewGoMigration(v, migrationStep(up, func() {}), migrationStep(down, func() {})))
	}
	provider, err := goose.NewProvider(goose.DialectSQLite3, d.db, nil, goose.WithGoMigrations(migrations...), goose.WithAllowOutofOrder(outOfOrder))
	check(d.t, err)
	return provider
}

// migrationStep calls before, and then executes a statement in the migration's transaction.
func migrationStep(statement string, before func()) *goose.GoFunc {
	return &goose.GoFunc{RunTx: func(ctx context.Context, tx *sql.Tx) error {
		before()
		_, err := tx.ExecContext(ctx, statement)
		return err
	}}
}

func (d *migratedDatabase) hasTable(name string) (found bool) {
	check(d.t, d.db.QueryRow("SELECT count(*) > 0 FROM sqlite_schema WHERE name = ?", name).Scan(&found))
	return found
}

// A branch that began earlier is merged later, so the new migration is not the newest. goose must apply it or refuse.
func TestMigration_WithALowerNumberIsNotSkipped(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		t.Run(fmt.Sprint("allowed=", allowed), func(t *testing.T) {
			withMigratedDatabase(t, func(t *testing.T, d *migratedDatabase) {
				check(t, migrate(t.Context(), d.store, d.newRelease(allowed, 10, 30)))
				err := migrate(t.Context(), d.store, d.newRelease(allowed, 10, 20, 30))
				if (err == nil) != allowed || d.hasTable("t20") != allowed {
					t.Errorf("the start has the error %v, and the table exists: %v", err, d.hasTable("t20"))
				}
			})
		})
	}
}

func TestMigration_RunsAgainOnADatabaseThatWentBack(t *testing.T) {
	for name, statements := range map[string]string{
		"goose down":     "DROP TABLE t20; DELETE FROM goose_db_version WHERE version_id = 20",
		"a new database": "DROP TABLE t20; DROP TABLE t10; DROP TABLE goose_db_version",
	} {
		t.Run(name, func(t *testing.T) {
			withMigratedDatabase(t, func(t *testing.T, d *migratedDatabase) {
				check(t, migrate(t.Context(), d.store, d.newRelease(false, 10, 20)))
				_, err := d.db.Exec(statements)
				check(t, err)
				check(t, migrate(t.Context(), d.store, d.newRelease(false, 10, 20)))
				if !d.hasTable("t10") || !d.hasTable("t20") {
					t.Error("the replica serves without its tables")
				}
			})
		})
	}
}

// A replica freezes inside the transaction of a migration and loses its lease. It wakes after its successor has applied
// that migration, and commits before it notices the loss. Only the guide's index stops it.
func TestMigration_OfAFrozenReplicaIsAppliedOnce(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guides/migrations.md")
	check(t, err)
	index := regexp.MustCompile(`(?m)^CREATE UNIQUE INDEX .*;`).Find(page)
	withMigratedDatabase(t, func(t *testing.T, d *migratedDatabase) {
		newRelease := func(duringUpdate func()) *goose.Provider {
			provider, err := goose.NewProvider(goose.DialectSQLite3, d.db, nil, goose.WithGoMigrations(
				goose.NewGoMigration(1, migrationStep(string(index)+"CREATE TABLE prices AS SELECT 5 AS amount", func() {}), nil),
				goose.NewGoMigration(2, migrationStep("UPDATE prices SET amount = amount * 100", duringUpdate), nil),
			))
			check(t, err)
			return provider
		}
		thaw := make(chan struct{})
		frozen := newRelease(func() { <-thaw })
		var replica sync.WaitGroup
		replica.Go(func() { _ = migrate(t.Context(), d.store, frozen) }) // it fails, or has lost its lease
		synctest.Wait()
		_, breakErr := d.store.Break(t.Context(), "billing/migrate")
		successorErr := migrate(t.Context(), d.store, newRelease(func() {}))
		close(thaw)
		replica.Wait()
		check(t, breakErr)
		check(t, successorErr)

		var amount int
		check(t, d.db.QueryRow("SELECT amount FROM prices").Scan(&amount))
		if amount != 500 {
			t.Errorf("5 euros have become %d cents", amount)
		}
	})
}
