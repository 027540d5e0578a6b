package sqltest

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/sqlstore"
)

// The servers are started by the first test that needs them.
var sharedMariaDB, sharedMySQL = startOnce(servers.MariaDB), startOnce(servers.MySQL)

func openMariaDB(t testing.TB) database {
	t.Helper()
	return openMariaDBWith(t, "")
}

// openMariaDBWith adds parameters to the DSN.
func openMariaDBWith(t testing.TB, more string) database {
	t.Helper()
	skipIfShort(t)
	return open(t, sqlstore.MySQL, "mysql", servers.Require(t, sharedMariaDB).DSN+more, uniqueTable())
}

// mysqlDSNEnv names a server to use instead of the private MySQL. It must end with a parameter,
// such as ?timeout=10s.
const mysqlDSNEnv = "RAFTLEASE_MYSQL_DSN"

func openMySQL(t testing.TB) database {
	t.Helper()
	return openMySQLWith(t, "")
}

// openMySQLWith adds parameters to the DSN.
func openMySQLWith(t testing.TB, more string) database {
	t.Helper()
	skipIfShort(t)
	dsn := os.Getenv(mysqlDSNEnv)
	if dsn == "" {
		if _, err := sharedMySQL(); errors.Is(err, servers.ErrNotInstalled) {
			if _, missing := exec.LookPath("micromamba"); missing != nil { // without micromamba, CI cannot install MySQL either
				t.Skip(err)
			}
		}
		dsn = servers.Require(t, sharedMySQL).DSN
	}
	return open(t, sqlstore.MySQL, "mysql", dsn+more, uniqueTable())
}

// Case 24: the server ends a lock wait after a second, and the store retries.
func TestMySQL_LockWaitTimeout(t *testing.T) {
	d := openMariaDBWith(t, "&innodb_lock_wait_timeout=1")
	s := d.newStore(t)
	g := acquire(t, s, "job", "a", time.Minute)
	timeouts := func() int64 {
		return d.queryCount(t, "SELECT COUNT FROM information_schema.INNODB_METRICS WHERE NAME = 'lock_timeouts'")
	}
	before := timeouts()
	tx := d.lockRow(t, "job")
	done := make(chan error, 1)
	go func() {
		_, err := s.Renew(bg, g, time.Minute)
		done <- err
	}()
	eventually(t, "a wait that the server ended", func() bool { return timeouts() > before })
	if err := tx.Rollback(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Errorf("renew after a wait that the server ended: %v", err)
	}
}

// With completion_type, a COMMIT begins another transaction or closes the connection. Every write must still be
// committed, and no read may use the snapshot of such a transaction.
func TestMySQL_CompletionType(t *testing.T) {
	for server, on := range map[string]func(testing.TB, string) database{"mariadb": openMariaDBWith, "mysql": openMySQLWith} {
		for _, setting := range []string{"'CHAIN'", "'CHAIN'&autocommit=0", "'RELEASE'&autocommit=0"} {
			t.Run(server+"/"+setting, func(t *testing.T) {
				d, other := on(t, "&completion_type="+setting), on(t, "")
				d.SetMaxOpenConns(1)
				other.table = d.table
				s, observer := d.newStore(t), other.newStore(t)
				applicationCommits := func() {
					if strings.Contains(setting, "CHAIN") {
						must(t, d.begin(t).Commit())
						d.queryCount(t, "SELECT count(*) FROM "+d.table) // this read fixes the snapshot of the chained transaction
					}
				}
				wantOwner := func(s *sqlstore.Store, name, owner string) {
					t.Helper()
					if r, err := s.Get(bg, name); r.Owner != owner || (err != nil) != (owner == "") {
						t.Fatalf("%s: %+v, error %v, want the owner %q", name, r, err, owner)
					}
				}
				applicationCommits()
				g := acquire(t, s, "job", "a", time.Hour)
				wantOwner(observer, "job", "a")

				_, err := s.AcquireAll(bg, []string{"x", "y"}, "a", time.Hour)
				must(t, err)
				wantOwner(observer, "y", "a")
				release(t, s, g)
				wantOwner(observer, "job", "")

				applicationCommits()
				acquire(t, observer, "job", "b", time.Hour)
				wantOwner(s, "job", "b")

				registry, record := sqlstore.Config{Table: d.table}.Cluster(d.DB, d.dialect, "orders").Registry(), cluster.Record{Cluster: "c"}
				other.registry(t)
				applicationCommits()
				must(t, registry.Swap(bg, cluster.Record{}, record))
				if got, err := other.registry(t).Load(bg); !got.Equal(record) || err != nil {
					t.Errorf("the cluster record is %+v, error %v", got, err)
				}
			})
		}
	}
}
