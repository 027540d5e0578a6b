package sqltest

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/sqlstore"
)

// Many processes of a service migrate at once, first on an empty database and then again with the table in place.
func TestStore_ConcurrentMigrate(t *testing.T) {
	const processes = 8
	run := func(t *testing.T, d database) {
		var stores []*sqlstore.Store
		for range processes {
			s, err := sqlstore.Config{Table: d.table}.Open(d.newPool(t), d.dialect)
			if err != nil {
				t.Fatal(err)
			}
			stores = append(stores, s)
		}
		var last uint64
		for range 2 {
			var all sync.WaitGroup
			for _, s := range stores {
				all.Go(func() {
					for range 2 {
						if err := s.Migrate(bg); err != nil {
							t.Errorf("migrate: %v", err)
						}
					}
				})
			}
			all.Wait()
			g := acquire(t, stores[0], "job", "a", time.Minute)
			release(t, stores[1], g)
			if g.Token <= last {
				t.Errorf("token %d after %d (G2)", g.Token, last)
			}
			last = g.Token
		}
	}
	forEachDatabase(t, run)
	forEachErrorProneSetting(t, run)
}

// The printed schema is all that a store needs, and may be run again while the
// store is in use.
func TestDialect_SchemaIsRunByHand(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		byHand := d.withMultiStatements(t)
		text, err := d.dialect.Schema(d.table)
		if err != nil {
			t.Fatal(err)
		}
		s, err := sqlstore.Config{Table: d.table}.Open(d.DB, d.dialect)
		if err != nil {
			t.Fatal(err)
		}
		byHand.exec(t, text)
		g := acquire(t, s, "job", "a", time.Minute)
		byHand.exec(t, text)
		if _, err := s.Renew(bg, g, time.Minute); err != nil {
			t.Errorf("renew after the schema was run again: %v", err)
		}
		checkTokenIncreased(t, acquire(t, s, "other", "a", time.Minute), g)
	})
}

// withMultiStatements returns d with a pool that accepts several statements at once.
func (d database) withMultiStatements(t testing.TB) database {
	t.Helper()
	switch d.dialect.String() {
	case "postgres":
		d.dsn += " default_query_exec_mode=simple_protocol"
	case "mysql":
		d.dsn += "&multiStatements=true"
	}
	d.DB = d.newPool(t)
	return d
}

// Migrate leaves an existing table unchanged.
func TestStore_MigrateKeepsExistingTable(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		g := acquire(t, s, "job", "a", time.Minute)
		for range 2 {
			if err := s.Migrate(bg); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := s.Renew(bg, g, time.Minute); err != nil {
			t.Error(err)
		}
	})
}

// The store's role may use the table but not create it.
func TestStore_MigrateNeedsNoCreatePrivilege(t *testing.T) {
	d := openPostgres(t)
	d.newStore(t)
	role := d.table // roles belong to the whole server
	d.exec(t, "CREATE ROLE "+role+" LOGIN")
	d.exec(t, "GRANT SELECT, INSERT, UPDATE ON "+d.table+" TO "+role)
	d.dsn += " user=" + role
	s := d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{})
	g := acquire(t, s, "job", "a", time.Minute)
	release(t, s, g)
	d.exec(t, "DROP OWNED BY "+role)
	d.exec(t, "DROP ROLE "+role)
}

// An unrelated or incompatible table of the same name is reported at startup, with its missing columns, and not by the
// first renewal.
func TestStore_MigrateRefusesAnotherShape(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		d.exec(t, "CREATE TABLE "+d.table+" (name varchar(255) NOT NULL PRIMARY KEY, owner varchar(255) NOT NULL, token bigint NOT NULL)")
		s, err := sqlstore.Config{Table: d.table}.Open(d.DB, d.dialect)
		if err != nil {
			t.Fatal(err)
		}
		err = s.Migrate(bg)
		if err == nil {
			t.Fatalf("a table with other columns was accepted")
		}
		for _, want := range []string{`"` + d.table + `"`, "lacks ttl, expires, data_token, data, updated;", "Store.Schema"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
	})
}
