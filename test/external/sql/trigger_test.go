package sqltest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// addAuditTriggers adds triggers that record every insert and update of a table. The audit table has a generated key,
// so the triggers change the session's insert ID as well as its row counts.
func (d database) addAuditTriggers(t testing.TB, table string) (log string) {
	t.Helper()
	log = table + "_audit"
	key, body := "INTEGER PRIMARY KEY", "FOR EACH ROW BEGIN INSERT INTO "+log+" (n) VALUES (1); END"
	switch d.dialect.String() {
	case "postgres":
		key, body = "serial", "FOR EACH ROW EXECUTE FUNCTION "+log+"()"
		d.exec(t, "CREATE FUNCTION "+log+"() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO "+log+" (n) VALUES (1); RETURN NULL; END'")
	case "mysql":
		key = "bigint AUTO_INCREMENT PRIMARY KEY"
	case "sqlserver":
		key = "bigint IDENTITY"
	}
	d.exec(t, "CREATE TABLE "+log+" (id "+key+", n int)")
	for _, event := range []string{"insert", "update"} {
		if d.dialect.String() == "sqlserver" { // on SQL Server, the trigger also returns a result set
			d.exec(t, "CREATE TRIGGER "+log+"_"+event+" ON "+table+" AFTER "+event+" AS INSERT INTO "+log+" (n) VALUES (1); SELECT 1")
		} else {
			d.exec(t, "CREATE TRIGGER "+log+"_"+event+" AFTER "+event+" ON "+table+" "+body)
		}
	}
	return log
}

func TestTrigger_Contract(t *testing.T) {
	skipIfShort(t)
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		d.newStore(t)
		d.addAuditTriggers(t, d.table)
		contractSuite(d, sqlstore.Config{Limits: lease.Limits{MinTTL: shortTTL}}).Run(t)
	})
}

func TestTrigger_ClusterContract(t *testing.T) {
	skipIfShort(t)
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		clustertest.Run(t, "/var/lib/orders", func(t testing.TB) []cluster.Registry {
			d.table = uniqueTable()
			replicas := []cluster.Registry{d.registry(t), d.registry(t), d.registry(t)}
			d.addAuditTriggers(t, d.table+"_cluster")
			return replicas
		})
	})
}

// G6: a call under a trigger succeeds with one write, and Triggers reports the trigger.
func TestTrigger_EachCallWritesOnce(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		if names, err := s.Triggers(bg); len(names) != 0 || err != nil {
			t.Errorf("triggers of a new table: %q, error %v", names, err)
		}
		log := d.addAuditTriggers(t, d.table)
		if names, err := s.Triggers(bg); !slices.Equal(names, []string{log + "_insert", log + "_update"}) || err != nil {
			t.Errorf("triggers %q, error %v, want the two of %s", names, err, log)
		}
		g := acquire(t, s, "job", "a", time.Minute)
		if _, err := s.Renew(bg, g, time.Hour); err != nil {
			t.Fatal(err)
		}
		if err := s.Put(bg, g, []byte("x")); err != nil {
			t.Fatal(err)
		}
		release(t, s, g)
		checkTokenIncreased(t, acquire(t, s, "job", "b", time.Minute), g)
		// SQL Server is exempt, because the store's statements there lock the row with an extra UPDATE.
		if n := d.queryCount(t, "SELECT count(*) FROM "+log); n != 5 && d.dialect.String() != "sqlserver" {
			t.Errorf("%d writes for 5 calls", n)
		}
	})
}

// A trigger that discards writes makes a call fail with a useful error instead of retrying forever.
func TestTrigger_DiscardsWrites(t *testing.T) {
	skipIfShort(t)
	d := openSQLite(t)
	s := d.newStore(t)
	g := acquire(t, s, "held", "a", time.Hour)
	for _, event := range []string{"insert", "update"} {
		d.exec(t, "CREATE TRIGGER no_"+event+" BEFORE "+event+" ON "+d.table+" BEGIN SELECT RAISE(IGNORE); END")
	}
	errs := make(chan error)
	go func() {
		_, err := s.Acquire(bg, "new", "a", time.Hour)
		errs <- err
	}()
	go func() {
		_, err := s.AcquireAll(bg, []string{"held", "new"}, "a", time.Hour)
		errs <- err
	}()
	go func() {
		_, err := s.Renew(bg, g, time.Hour)
		errs <- err
	}()
	for range 3 {
		if err := <-errs; !errors.Is(err, lease.ErrUnavailable) || !strings.Contains(err.Error(), "triggers") {
			t.Errorf("error %v, want lease.ErrUnavailable that mentions triggers", err)
		}
	}
}
