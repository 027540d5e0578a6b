package sqltest

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/servers"
)

// The servers are started by the first test that needs them.
var theMariaDB, theMySQL = once(servers.MariaDB), once(servers.MySQL)

func onMariaDB(t testing.TB) database {
	t.Helper()
	return onMariaDBWith(t, "")
}

// onMariaDBWith adds parameters to the DSN.
func onMariaDBWith(t testing.TB, more string) database {
	t.Helper()
	slow(t)
	return open(t, sqlstore.MySQL, "mysql", servers.Require(t, theMariaDB).DSN+more, uniqueTable())
}

// mysqlDSN names a server to use instead of the private MySQL. It must end with a parameter,
// such as ?timeout=10s.
const mysqlDSN = "RAFTLEASE_MYSQL_DSN"

func onMySQL(t testing.TB) database {
	t.Helper()
	return onMySQLWith(t, "")
}

// onMySQLWith adds parameters to the DSN.
func onMySQLWith(t testing.TB, more string) database {
	t.Helper()
	slow(t)
	dsn := os.Getenv(mysqlDSN)
	if dsn == "" {
		if _, err := theMySQL(); errors.Is(err, servers.ErrNotInstalled) {
			if _, missing := exec.LookPath("micromamba"); missing != nil { // then CI cannot install it either
				t.Skip(err)
			}
		}
		dsn = servers.Require(t, theMySQL).DSN
	}
	return open(t, sqlstore.MySQL, "mysql", dsn+more, uniqueTable())
}

// Case 24: the server ends a wait for a row after a second; the store waits on.
func TestMySQL_LockWaitTimeout(t *testing.T) {
	d := onMariaDBWith(t, "&innodb_lock_wait_timeout=1")
	s := d.store(t)
	g := acquire(t, s, "job", "a", time.Minute)
	timeouts := func() int64 {
		return d.count(t, "SELECT COUNT FROM information_schema.INNODB_METRICS WHERE NAME = 'lock_timeouts'")
	}
	before := timeouts()
	tx := d.lockRow(t, "job")
	done := make(chan error, 1)
	go func() {
		_, err := s.Renew(bg, g, time.Minute)
		done <- err
	}()
	poll(t, "a wait that the server ended", func() bool { return timeouts() > before })
	if err := tx.Rollback(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Errorf("renew after a wait that the server ended: %v", err)
	}
}
