package sqltest

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// sqlserverDSNEnv names a server on which the tests may create tables.
const sqlserverDSNEnv = "RAFTLEASE_SQLSERVER_DSN"

func openSQLServer(t testing.TB) database {
	t.Helper()
	return openSQLServerWith(t, "sqlserver")
}

func openSQLServerWith(t testing.TB, driver string) database {
	t.Helper()
	dsn := os.Getenv(sqlserverDSNEnv)
	if dsn == "" {
		t.Skip("set " + sqlserverDSNEnv + " to run this test on a SQL Server")
	}
	return open(t, sqlstore.SQLServer, driver, dsn, uniqueTable())
}

// sessionInitDriver is the go-mssqldb driver, but runs a statement at the start of each session. The string is that
// statement.
type sessionInitDriver string

func init() {
	sql.Register("sqlserver nocount", sessionInitDriver("SET NOCOUNT ON"))
	sql.Register("sqlserver snapshots", sessionInitDriver("SET TRANSACTION ISOLATION LEVEL SNAPSHOT"))
}

// Open implements driver.Driver.
func (s sessionInitDriver) Open(dsn string) (driver.Conn, error) {
	c, err := mssql.NewConnector(dsn)
	if err != nil {
		return nil, err
	}
	c.SessionInitSQL = string(s)
	return c.Connect(bg)
}

// Case 24: the store retries a statement that fails with an update conflict under snapshot isolation.
func TestSQLServer_Snapshots(t *testing.T) {
	const contenders, grants = 4, 10
	d := openSQLServerWith(t, "sqlserver snapshots")
	if d.queryCount(t, "SELECT snapshot_isolation_state FROM sys.databases WHERE database_id = DB_ID()") != 1 {
		t.Skip("needs ALLOW_SNAPSHOT_ISOLATION ON")
	}
	s := d.newStore(t)
	if got, err := s.Diagnose(bg); err != nil || got.Isolation != "snapshot" {
		t.Fatalf("isolation %q, error %v, want snapshot", got.Isolation, err)
	}
	var mu sync.Mutex
	var last lease.Grant
	var all sync.WaitGroup
	for i := range contenders {
		all.Go(func() {
			for range grants {
				eventually(t, "a grant", func() bool {
					g, err := s.Acquire(bg, "job", fmt.Sprint("owner ", i), time.Minute)
					if errors.Is(err, lease.ErrHeld) {
						return false
					}
					if err != nil {
						t.Error(err)
						return true
					}
					mu.Lock()
					checkTokenIncreased(t, g, last)
					last = g
					mu.Unlock()
					release(t, s, g)
					return true
				})
			}
		})
	}
	all.Wait()
}

// G6: RAISERROR does not honor XACT_ABORT, so the batch goes on to its COMMIT after a trigger
// has reported an error. The store must not call that write "not executed".
func TestSQLServer_TriggerThatReportsAnError(t *testing.T) {
	d := openSQLServer(t)
	s := d.newStore(t)
	d.exec(t, "CREATE TRIGGER "+d.table+"_audit ON "+d.table+" AFTER INSERT, UPDATE AS RAISERROR('the audit log is full', 16, 1)")
	_, err := s.Acquire(bg, "job", "a", time.Hour)
	if r, _ := s.Get(bg, "job"); errors.Is(err, lease.ErrUnavailable) && r.Held() {
		t.Errorf("the lease is held by %q after the error %q", r.Owner, err)
	}
}
