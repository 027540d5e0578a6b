package sqltest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// replaceWithCopy replaces a table with a copy of its rows, which has no primary key.
func (d database) replaceWithCopy(t testing.TB, table string) {
	t.Helper()
	copyTable := func(from, to string) {
		if d.dialect.String() == "sqlserver" {
			d.exec(t, "SELECT * INTO "+to+" FROM "+from)
		} else {
			d.exec(t, "CREATE TABLE "+to+" AS SELECT * FROM "+from)
		}
		d.exec(t, "DROP TABLE "+from)
	}
	copyTable(table, table+"_copy")
	copyTable(table+"_copy", table)
}

// requireRepairStatement checks that err reports an unsafe table, and returns the SQL statement that err recommends as
// a repair.
func requireRepairStatement(t testing.TB, call string, err error) string {
	t.Helper()
	if !errors.Is(err, sqlstore.ErrUnsafeTable) || !errors.Is(err, lease.ErrUnavailable) {
		t.Fatalf("%s: error %v, want lease.ErrUnavailable and sqlstore.ErrUnsafeTable", call, err)
	}
	_, repair, found := strings.Cut(err.Error(), "run: ")
	if !found {
		t.Fatalf("%s: no statement in %q", call, err)
	}
	return repair
}

// G1: without the primary key, every concurrent first acquire of a name would succeed.
func TestStore_RefusesATableWithoutItsKey(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		running := d.newStore(t)
		g := acquire(t, running, "old", "a", time.Hour)
		release(t, running, g)
		d.replaceWithCopy(t, d.table)
		d.exec(t, "CREATE UNIQUE INDEX "+d.table+"_both ON "+d.table+" (name, owner)") // this index is no substitute for the primary key
		d.exec(t, "CREATE INDEX "+d.table+"_plain ON "+d.table+" (name)")

		_, err := running.Acquire(bg, "new", "a", time.Hour)
		repair := requireRepairStatement(t, "a store that was running", err)
		_, err = d.unmigratedStore(t).Acquire(bg, "old", "a", time.Hour)
		requireRepairStatement(t, "Acquire", err)
		_, err = d.unmigratedStore(t).AcquireAll(bg, []string{"x", "y"}, "a", time.Hour)
		requireRepairStatement(t, "AcquireAll", err)
		requireRepairStatement(t, "Migrate", d.unmigratedStore(t).Migrate(bg))
		got, err := d.unmigratedStore(t).Diagnose(bg)
		requireRepairStatement(t, "Diagnose", err)
		if got.Fits {
			t.Error("Diagnose reports that the table fits")
		}

		d.exec(t, repair)
		acquire(t, running, "new", "a", time.Hour)
		checkTokenIncreased(t, acquire(t, d.newStore(t), "old", "b", time.Hour), g)
	})
}

// G1: the store refuses a table with several rows for one name, because one row may be free while another is held.
func TestStore_RefusesSeveralRowsOfAName(t *testing.T) {
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		s := d.newStore(t)
		acquire(t, s, "job", "a", time.Hour)
		d.replaceWithCopy(t, d.table)
		d.exec(t, "INSERT INTO "+d.table+" (name, owner, token, ttl, expires, data_token, updated) VALUES ('job', '', 1, 0, 0, 0, 0)")
		_, err := s.Acquire(bg, "job", "b", time.Hour)
		requireRepairStatement(t, "Acquire", err)
		if r, err := s.Get(bg, "job"); !errors.Is(err, sqlstore.ErrUnsafeTable) {
			t.Errorf("Get: %+v, error %v, want sqlstore.ErrUnsafeTable", r, err)
		}
	})
}

// G1: without the primary key, several replicas could each write a first cluster record.
func TestCluster_RefusesATableWithoutItsKey(t *testing.T) {
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		running, record := d.registry(t), cluster.Record{Cluster: "c"}
		d.replaceWithCopy(t, d.table+"_cluster")
		repair := requireRepairStatement(t, "Swap", running.Swap(bg, cluster.Record{}, record))
		_, err := sqlstore.Config{Table: d.table}.Cluster(d.DB, d.dialect, "orders").Registry().Load(bg)
		requireRepairStatement(t, "Load", err)
		d.exec(t, repair)
		must(t, running.Swap(bg, cluster.Record{}, record))
	})
}

func TestMySQL_RefusesOtherCopies(t *testing.T) {
	for name, change := range map[string]string{
		"a generated key": "DROP PRIMARY KEY, ADD id bigint AUTO_INCREMENT PRIMARY KEY",
		"MyISAM":          "ENGINE=MyISAM",
	} {
		t.Run(name, func(t *testing.T) {
			forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
				s := d.newStore(t)
				d.exec(t, "ALTER TABLE "+d.table+" "+change)
				d.exec(t, requireRepairStatement(t, "Migrate", s.Migrate(bg)))
				acquire(t, s, "job", "a", time.Hour)
			})
		})
	}
}

// The store works through a view, such as one that stands in for a renamed table, although the catalog lists no primary
// key for a view.
func TestStore_WorksThroughAView(t *testing.T) {
	forEachDatabaseIn(t, []string{"postgres", "mariadb", "mysql"}, func(t *testing.T, d database) {
		d.newStore(t)
		d.exec(t, "CREATE VIEW "+d.table+"_view AS SELECT * FROM "+d.table)
		d.table += "_view"
		acquire(t, d.newStore(t), "job", "a", time.Hour)
	})
}

// MariaDB adds the ROW END column to every key of a system-versioned table.
func TestMariaDB_AcceptsASystemVersionedTable(t *testing.T) {
	const period = "ADD valid_from %[1]s GENERATED ALWAYS AS ROW START %[2]s, ADD valid_to %[1]s GENERATED ALWAYS AS ROW END %[2]s, " +
		"ADD PERIOD FOR SYSTEM_TIME (valid_from, valid_to), "
	for name, columns := range map[string]string{
		"implicit columns":  "",
		"named columns":     fmt.Sprintf(period, "timestamp(6)", ""),
		"invisible columns": fmt.Sprintf(period, "timestamp(6)", "INVISIBLE"),
		"transaction IDs":   fmt.Sprintf(period, "bigint unsigned", ""),
	} {
		t.Run(name, func(t *testing.T) {
			d := openMariaDBWith(t, "&system_versioning_alter_history=KEEP")
			s := d.newStore(t)
			d.exec(t, "ALTER TABLE "+d.table+" "+columns+"ADD SYSTEM VERSIONING")
			checkServesLeases(t, d.newStore(t))

			d.exec(t, "ALTER TABLE "+d.table+" DROP PRIMARY KEY, ADD UNIQUE (name, token, owner)")
			d.exec(t, requireRepairStatement(t, "Migrate", s.Migrate(bg)))
			acquire(t, s, "another", "a", time.Hour)
		})
	}
}

// Without the primary key, two concurrent first checks can each insert a row for the same lease. The fence must not
// accept a token because it matches the lower of the two rows.
func TestFence_RefusesSeveralMarksOfALease(t *testing.T) {
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		marks := d.createFenceTable(t)
		tx := d.begin(t)
		must(t, errors.Join(marks.Check(bg, tx, "job", 1), tx.Commit()))
		d.replaceWithCopy(t, string(marks))
		d.exec(t, "INSERT INTO "+string(marks)+" SELECT lease, 2, 0 FROM "+string(marks))
		if err := marks.Check(bg, d.begin(t), "job", 1); err == nil || !strings.Contains(err.Error(), "ADD PRIMARY KEY") {
			t.Errorf("error %v, want the statement that repairs the table", err)
		}
	})
}
