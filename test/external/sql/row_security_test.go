package sqltest

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// The service owns the table and is not affected. The role of a backup or a monitor must get the data or an error.
func TestRowSecurity_NeverLooksLikeAnEmptyTable(t *testing.T) {
	owner, connect := openHardenedPostgres(t, "")
	table := owner.table
	service := owner.newStore(t)
	owner.exec(t, "GRANT SELECT ON "+table+" TO "+table)
	reader := connect("").newStore(t) // as a monitor that already runs
	must(t, service.Put(bg, acquire(t, service, "shop/export", "a", time.Hour), []byte("row-41")))
	owner.exec(t, "ALTER TABLE "+table+" ENABLE ROW LEVEL SECURITY")
	reads := map[string]func() error{
		"Export":    func() error { return errorOf(reader.Export(bg)) },
		"List":      func() error { return errorOf(reader.List(bg, "")) },
		"Get":       func() error { return errorOf(reader.Get(bg, "shop/export")) },
		"jobs.List": func() error { return errorOf(jobs.List(bg, reader, "")) },
	}
	wantHidden := func(when string, names ...string) {
		t.Helper()
		for _, name := range names {
			if err := reads[name](); !strings.Contains(fmt.Sprint(err), "row-level security") || errors.Is(err, lease.ErrNotFound) {
				t.Errorf("%s %s: error %v, want one that names the cause", name, when, err)
			}
		}
	}
	wantHidden("without a policy", "Export", "List", "Get", "jobs.List")
	owner.exec(t, "CREATE POLICY writes ON "+table+" FOR UPDATE USING (true); CREATE POLICY narrow ON "+table+" AS RESTRICTIVE USING (true)")
	wantHidden("with policies that allow no read", "Export", "List", "Get", "jobs.List")
	owner.exec(t, "CREATE POLICY reads ON "+table+" FOR SELECT TO "+table+" USING (false)")
	wantHidden("with a policy that matches no row", "Export")

	owner.exec(t, "ALTER POLICY reads ON "+table+" USING (true)")
	if c, err := reader.Export(bg); len(c.Records) != 1 || err != nil {
		t.Errorf("Export with a policy for all rows: %+v, error %v, want the lease", c, err)
	}
	must(t, errorOf(reader.List(bg, "nothing/")))
	if _, err := reader.Get(bg, "nothing"); !errors.Is(err, lease.ErrNotFound) {
		t.Errorf("Get of an unknown name: error %v, want lease.ErrNotFound", err)
	}
	owner.exec(t, "DELETE FROM "+table)
	must(t, errorOf(owner.unmigratedStore(t).Export(bg)))
}

func TestRowSecurity_ExportFailsForAHardenedRole(t *testing.T) {
	for name, hardening := range map[string]string{
		"no catalog":  denyCatalog,
		"no function": "REVOKE EXECUTE ON FUNCTION row_security_active(oid) FROM PUBLIC",
	} {
		t.Run(name, func(t *testing.T) {
			owner, connect := openHardenedPostgres(t, hardening)
			table := owner.table
			acquire(t, owner.newStore(t), "shop/export", "a", time.Hour)
			owner.exec(t, "GRANT SELECT ON "+table+" TO "+table+"; ALTER TABLE "+table+" ENABLE ROW LEVEL SECURITY")
			reader := connect("").unmigratedStore(t)
			if _, err := reader.Export(bg); !strings.Contains(fmt.Sprint(err), "row-level security") {
				t.Errorf("Export without a policy: error %v, want one that names the cause", err)
			}

			owner.exec(t, "CREATE POLICY reads ON "+table+" USING (true)")
			if c, err := reader.Export(bg); len(c.Records) != 1 || err != nil {
				t.Errorf("Export with a policy for all rows: %+v, error %v, want the lease", c, err)
			}
			if _, err := reader.Get(bg, "nothing"); !errors.Is(err, lease.ErrNotFound) {
				t.Errorf("Get of an unknown name: error %v, want lease.ErrNotFound", err)
			}
		})
	}
}

// A runner's first start reads many records that do not exist yet.
func TestRowSecurity_ChecksOpenNoFurtherConnections(t *testing.T) {
	d := openPostgres(t)
	d.newStore(t)
	reader := open(t, sqlstore.Postgres, "pgx", d.dsn, d.table)
	reader.SetMaxIdleConns(64)
	s := reader.unmigratedStore(t)
	var readers sync.WaitGroup
	for _, name := range lease.Numbered(64) {
		readers.Go(func() {
			if _, err := s.Get(rowdata.WithBatching(bg), name); !errors.Is(err, lease.ErrNotFound) {
				t.Errorf("error %v, want lease.ErrNotFound", err)
			}
		})
	}
	readers.Wait()
	if n := reader.Stats().OpenConnections; n > 8 {
		t.Errorf("%d connections are open, want at most the 8 of the batches", n)
	}
}
