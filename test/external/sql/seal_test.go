package sqltest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

func checkSealed(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, sqlstore.ErrSealed) || !errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrUnknownOutcome) {
		t.Errorf("%s: error %v, want ErrSealed and ErrUnavailable", what, err)
	}
}

// A sealed table refuses every kind of write, from many goroutines at once and in shared statements, and keeps its data
// readable. The store that uses the table was opened before the seal, and is not the one that seals it.
func TestSeal_RefusesEveryWrite(t *testing.T) {
	run := func(t *testing.T, d database) {
		s, operator := d.newStore(t), d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{})
		var held []lease.Grant
		for i := range 4 {
			g := acquire(t, s, fmt.Sprint("free/", i), "a", time.Hour)
			must(t, s.Put(bg, g, []byte("kept")))
			release(t, s, g)
			held = append(held, acquire(t, s, fmt.Sprint("held/", i), "a", time.Hour))
		}
		acquire(t, s, "expired", "a", time.Hour)
		tx := d.begin(t) // without autocommit, forceExpiry would leave a transaction open, and Seal would wait for it
		must(t, errorOf(tx.ExecContext(bg, "UPDATE "+d.table+" SET expires = 1 WHERE name = 'expired'")))
		must(t, tx.Commit())
		must(t, operator.Seal(bg))
		must(t, operator.Seal(bg))

		var writers sync.WaitGroup
		for i, g := range held {
			free, ctx := fmt.Sprint("free/", i), []context.Context{bg, batching}[i%2]
			for what, write := range map[string]func() error{
				"first grant":        func() error { return errorOf(s.Acquire(ctx, fmt.Sprint("new/", i), "b", time.Hour)) },
				"grant of free":      func() error { return errorOf(s.Acquire(ctx, free, "b", time.Hour)) },
				"grant of expired":   func() error { return errorOf(s.Acquire(ctx, "expired", "b", time.Hour)) },
				"grant to its owner": func() error { return errorOf(s.Acquire(ctx, g.Name, g.Owner, time.Hour)) },
				"several grants":     func() error { return errorOf(s.AcquireAll(ctx, []string{free, "other"}, "b", time.Hour)) },
				"renewal":            func() error { return errorOf(s.Renew(ctx, g, time.Hour)) },
				"put":                func() error { return s.Put(ctx, g, []byte("changed")) },
				"release":            func() error { return s.Release(ctx, g) },
				"record of a job": func() error {
					return errorOf(rowdata.For(s).TryUpdate(ctx, free, time.Hour, func([]byte) ([]byte, error) { return []byte("changed"), nil }))
				},
			} {
				writers.Go(func() { checkSealed(t, what, write()) })
			}
		}
		writers.Wait()
		checkSealed(t, "import", s.Import(bg, sqlstore.Contents{}, time.Hour))

		must(t, s.Migrate(bg)) // a replica starts, and then reports the seal
		contents, err := s.Export(bg)
		must(t, err)
		var data []string
		for _, r := range contents.Records {
			data = append(data, string(r.Data)+r.Owner)
		}
		if want := []string{"kept", "kept", "kept", "kept", "a", "a", "a", "a"}; !slices.Equal(data, want) {
			t.Errorf("the table has the data and owners %q, want %q", data, want)
		}

		must(t, operator.Unseal(bg))
		must(t, operator.Unseal(bg))
		release(t, s, held[0])
		checkTokenIncreased(t, acquire(t, s, held[0].Name, "b", time.Hour), held[0])
		acquire(t, s, "new/0", "b", time.Hour)
		if n := d.queryCount(t, "SELECT count(*) FROM "+d.table); n != 10 {
			t.Errorf("the table has %d rows, want only those of the 10 leases", n)
		}
	}
	forEachDatabase(t, run)
	forEachErrorProneSetting(t, run)
}

func errorOf[T any](_ T, err error) error { return err }

func TestSeal_LeavesOtherObjectsAlone(t *testing.T) {
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		s := d.newStore(t)
		d.addAuditTriggers(t, d.table)
		before, err := s.Triggers(bg)
		must(t, err)
		must(t, s.Seal(bg))

		other := d
		other.table = uniqueTable()
		acquire(t, other.newStore(t), "job", "a", time.Hour)

		must(t, s.Unseal(bg))
		if after, err := s.Triggers(bg); err != nil || !slices.Equal(after, before) {
			t.Errorf("the table has the triggers %q, error %v; want %q", after, err, before)
		}

		other.table = uniqueTable()
		if err := other.unmigratedStore(t).Seal(bg); err == nil {
			t.Error("a missing table was sealed")
		}
		d.exec(t, "CREATE TABLE "+other.table+" (name varchar(9), updated bigint)")
		if err := other.unmigratedStore(t).Seal(bg); err == nil || !strings.Contains(err.Error(), "lacks owner") {
			t.Errorf("seal of an application's table: error %v, want its missing columns", err)
		}
		d.exec(t, "INSERT INTO "+other.table+" VALUES ('order', 1)")
	})
}

// An operator renames the old table to keep it. Where the names of its triggers block those of a new table's, Seal must
// fail instead of taking them for its own.
func TestSeal_FollowsARenamedTable(t *testing.T) {
	forEachDatabaseIn(t, []string{"sqlite", "postgres", "mariadb", "mysql"}, func(t *testing.T, d database) {
		must(t, d.newStore(t).Seal(bg))
		renamed := d
		renamed.table = uniqueTable()
		d.exec(t, "ALTER TABLE "+d.table+" RENAME TO "+renamed.table)
		old, fresh := renamed.newStore(t), d.newStore(t)
		checkSealed(t, "grant of the renamed table", errorOf(old.Acquire(bg, "job", "a", time.Hour)))
		if fresh.Seal(bg) == nil {
			checkSealed(t, "grant of the new table", errorOf(fresh.Acquire(bg, "job", "a", time.Hour)))
		}
		must(t, old.Unseal(bg))
		acquire(t, old, "job", "a", time.Hour)
	})
}

// MariaDB hides the triggers from such a user, who therefore finds nothing to drop.
func TestSeal_NeedsTheTriggerPrivilege(t *testing.T) {
	d := openMariaDB(t)
	s := d.newStore(t)
	config, err := mysql.ParseDSN(d.dsn)
	must(t, err)
	config.User = d.table
	d.exec(t, "CREATE USER "+config.User+"@localhost")
	d.exec(t, "GRANT SELECT, INSERT, UPDATE ON "+d.table+" TO "+config.User+"@localhost")
	limited := open(t, d.dialect, d.driver, config.FormatDSN(), d.table).newStore(t)
	if err := limited.Seal(bg); !errors.Is(err, lease.ErrUnavailable) {
		t.Errorf("seal: error %v, want ErrUnavailable", err)
	}
	must(t, s.Seal(bg))
	if err := limited.Unseal(bg); err == nil {
		t.Error("Unseal reports success, but the table is still sealed")
	}
}

// checkSealStopsRelease checks that a replica of an earlier release gets nothing from a sealed table.
func checkSealStopsRelease(t *testing.T, d database, old storeCaller) {
	s := d.newStore(t)
	held, err := old("acquire", lease.Grant{Name: "held", Owner: "old"})
	must(t, err)
	must(t, s.Seal(bg))
	for _, c := range []struct {
		call  string
		grant lease.Grant
	}{{"acquire", lease.Grant{Name: "job", Owner: "old"}}, {"acquire", lease.Grant{Name: "unused", Owner: "old"}}, {"renew", held}, {"put", held}} {
		if _, err := old(c.call, c.grant); err == nil || !strings.Contains(err.Error(), "is_sealed") {
			t.Errorf("%s %s on a sealed table: error %v, want one that names the seal", c.call, c.grant.Name, err)
		}
	}
	must(t, s.Unseal(bg))
	_, err = old("renew", held)
	must(t, err)
}
