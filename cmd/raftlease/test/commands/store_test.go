package commands_test

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// The lease commands work on a SQL store, with the same exit codes as on a cluster.
func TestCommand_Store(t *testing.T) {
	for name, storeURL := range map[string]func(t testing.TB) string{
		"sqlite": func(t testing.TB) string { return "sqlite:" + clitest.WriteTempFile(t, "leases ?#%.db", "", 0o600) },
		"postgres": func(t testing.TB) string {
			s := startServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
			return "postgres://raftlease@/postgres?host=" + url.QueryEscape(s.Dir)
		},
		"mysql": func(t testing.TB) string {
			s := startServer(t, servers.MariaDB)
			return "mysql://root@/" + servers.MariaDBName + "?socket=" + url.QueryEscape(filepath.Join(s.Dir, "socket"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := map[string]string{"RAFTLEASE_STORE": storeURL(t), "RAFTLEASE_TABLE": "jobs"}
			clitest.Run(t, env, "acquire", "job", "--owner", "x").Want(t, cli.ExitUnavailable, "jobs", "sql create")
			r := clitest.Run(t, env, "sql", "check").Want(t, cli.ExitUnavailable, "jobs", "missing", "sql create")
			if !strings.Contains(r.Out, name) || !strings.Contains(r.Out, "jobs is missing") {
				t.Errorf("sql check does not report the missing table:\n%s", r.Out)
			}
			clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
			clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
			testSQLCheck(t, env, name)
			testLeaseCommands(t, env)
		})
	}
}

// testSQLCheck checks the output of "sql check" for a healthy store. It passes the store as the positional argument.
func testSQLCheck(t *testing.T, env map[string]string, dialect string) {
	t.Helper()
	args := []string{"sql", "check", env["RAFTLEASE_STORE"]}
	env = map[string]string{"RAFTLEASE_TABLE": env["RAFTLEASE_TABLE"]}
	got := clitest.Run(t, env, append(args, "-o", "json")...).Want(t, cli.ExitOK).ParseJSON(t)
	if got["dialect"] != dialect || got["fits"] != true {
		t.Errorf("JSON %v, want the dialect %s and a table that fits", got, dialect)
	}
	for _, what := range []string{"version", "isolation", "clockAhead", "clockError", "grant", "renewal"} {
		if got[what] == nil || got[what] == "" {
			t.Errorf("JSON %v lacks %s", got, what)
		}
	}
	if r := clitest.Run(t, env, args...).Want(t, cli.ExitOK); !strings.Contains(r.Out, "acquire latency") {
		t.Errorf("sql check does not report the acquire latency:\n%s", r.Out)
	}
}

// A database password appears neither in the process list nor in any message.
func TestCommand_StoreHidesPasswords(t *testing.T) {
	t.Parallel()
	const password = "hunter2"
	unreachable := loopback.Addr(t)
	for _, storeURL := range []string{
		"postgres://app:" + password + "@" + unreachable + "/app", "postgres://app@" + unreachable + "/app?password=" + password,
		"mysql://app:" + password + "@" + unreachable + "/app", "sqlserver://app:" + password + "@" + unreachable + "?database=app",
		"postgres://app:" + password + "@" + unreachable + "/app?sslmode=nonsense", "mysql://app:" + password + "@" + unreachable + "/app?parseTime=nonsense",
		"postgres://app:" + password + "@[::1/app", "oracle://app:" + password + "@" + unreachable,
		"postgres://app:" + password + "/x@" + unreachable + "/app", "postgres://app:12/" + password + "@" + unreachable + "/app",
		"postgres://app:x@y/" + password + "@" + unreachable + "/app", "mysql://app:12?" + password + "@" + unreachable + "/app",
		"sqlserver://sa@" + unreachable + "?Password=" + password, "sqlserver://" + unreachable + "?user id=sa&PWD=" + password,
		"postgres://localhost:1/" + password + "=@" + unreachable + "/app", "postgres://app@" + unreachable + "/app&password=" + password,
		"sqlserver://localhost;Password=" + password, "postgres://app@" + unreachable + "/app?sslmode=disable?password=" + password,
		"postgres://app@" + unreachable + "/app?sslmode=nonsense&pwd=" + password, "postgres://app@" + unreachable + "/app?connect_timeout=x&Password=" + password,
		"postgres:app@" + unreachable + "/app?pass=" + password + " x", "postgres://app@" + unreachable + "/app?pwd=" + password + "%zz",
		"postgres://app@" + unreachable + "/app?pwd=" + password + "=x", "postgres://app@" + unreachable + "/app?pwd:" + password,
		"sqlserver://" + unreachable + "?encrypt=nonsense&pass=" + password, "sqlserver://" + unreachable + "?pwd=" + password + "&pwd=x",
		"mysql://app@" + unreachable + "/app?parseTime=nonsense&pwd=" + password,
		"postgres://app:P@" + password + "@" + unreachable + "/app", "postgresql://" + unreachable + "?user=app&password=a@" + password,
		"postgres://app:1/" + password + "?a=b@" + unreachable + "/app", "sqlserver://app:1/" + password + "?a=b@" + unreachable,
		"postgres://localhost:1/" + password + "?a=b@localhost", "postgres://app:x@" + unreachable + "/" + password + "?a=b@localhost",
		"postgres://app;" + password + "@" + unreachable + "/app",
		"mysql://app:P@" + password + "@" + unreachable + "/app", "sqlserver://app:P@" + password + "@" + unreachable,
	} {
		for _, r := range []clitest.Result{
			clitest.Run(t, map[string]string{"RAFTLEASE_STORE": storeURL}, "get", "x", "--timeout", "100ms"),
			clitest.Run(t, nil, "get", "x", "--timeout", "100ms", "--store", storeURL),
			clitest.Run(t, nil, "sql", "check", storeURL, "--timeout", "100ms", "-o", "json"),
			clitest.Run(t, map[string]string{"RAFTLEASE_CLUSTER": storeURL}, "node", "--dir", t.TempDir(), "--listen", "nowhere"),
			clitest.Run(t, map[string]string{"RAFTLEASE_CLUSTER": storeURL + "#orders"}, "node", "--dir", t.TempDir(), "--listen", "nowhere"),
		} {
			if strings.Contains(r.Out+r.Err, password) || r.Code == cli.ExitOK {
				t.Errorf("exit code %d, stdout %s, stderr %s", r.Code, r.Out, r.Err)
			}
		}
	}
	clitest.Run(t, map[string]string{"RAFTLEASE_STORE": "postgres://" + unreachable + "/app?sslmode=nonsense"}, "get", "x").Want(t, cli.ExitUsage, "sslmode")
	clitest.Run(t, map[string]string{"RAFTLEASE_STORE": "mysql://" + unreachable + "/app?Password=x"}, "get", "x").Want(t, cli.ExitUsage, "before the host")
	withPassword := "postgres://app:" + password + "@" + unreachable + "/app"
	for _, url := range []string{
		"postgres://app:x " + password + "@db/app", "jdbc:postgresql://app:" + password + strings.Repeat("x", 99) + "@db/app", "app:" + password + "@tcp(db)/app",
		withPassword, "postgres://db/app?user=app&password=" + password, "sqlserver://db?PWD=" + password, "postgres://app@srv:" + password + "@db/app",
		"postgres://app:" + password + "," + password + "@db/app", "postgres://app:" + password + strings.Repeat("x", 99) + "@db/app",
	} {
		for _, args := range [][]string{
			{"sql", "create", url}, {"ls", "--addr", url, "-o", "json"}, {"ls", "--secret-file", url}, {"ls", "--timeout", url}, {"ls", "--table", url, "--store", "sqlite:" + t.TempDir() + "/db"},
		} {
			if r := clitest.Run(t, nil, args...); strings.Contains(r.Out+r.Err, password) {
				t.Errorf("%q: stdout %s, stderr %s", args, r.Out, r.Err)
			}
		}
	}
	clitest.Run(t, nil, "get", "x", "--store", withPassword).Want(t, cli.ExitUsage, "RAFTLEASE_STORE")
	for _, name := range []string{"password", "Password", "PWD", "sslpassword"} {
		clitest.Run(t, nil, "get", "x", "--store", "sqlserver://"+unreachable+"?"+name+"="+password).Want(t, cli.ExitUsage, "RAFTLEASE_STORE")
	}
	clitest.Run(t, map[string]string{"RAFTLEASE_STORE": "postgres://app:12/" + password + "@" + unreachable + "/app"}, "get", "x").Want(t, cli.ExitUsage, "user:password@host", "%2F")
	clitest.Run(t, nil, "node", "--dir", t.TempDir(), "--cluster", withPassword+"#orders").Want(t, cli.ExitUsage, "RAFTLEASE_CLUSTER")
}

// startServer starts a private database server.
func startServer(t testing.TB, start func() (*servers.Server, error)) *servers.Server {
	t.Helper()
	clitest.SkipIfShort(t, "starts a database server")
	s := servers.Require(t, start)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestCommand_StoreRejectsBadInput(t *testing.T) {
	on := func(store string, args ...string) clitest.Result {
		t.Helper()
		r := clitest.Run(t, map[string]string{"RAFTLEASE_STORE": store}, args...)
		if strings.Contains(r.Err+r.Out, "secret") {
			t.Errorf("the password is shown: %s%s", r.Err, r.Out)
		}
		return r
	}
	for _, args := range [][]string{
		{"watch"}, {"handover", "job", "--to", "x"}, {"cluster", "status"}, {"cluster", "break", "job", "--yes"},
		{"get", "job", "--stale"}, {"ls", "--stale"},
	} {
		on("sqlite:"+filepath.Join(t.TempDir(), "x"), args...).Want(t, cli.ExitUsage, "requires a cluster", "--store")
	}
	for store, wantText := range map[string]string{
		"leases.db": "sqlite:FILE", "sqlite:": "want a file", "oracle://x:secret@y/z": `"oracle"`,
		"mysql://x:secret@y": "want a database", "mysql://x:sec ret@y/z": "not a valid URL", "postgres://x:secret@y:port/z": "not a valid URL",
		"mysql://x:secret@y/z?timeout=soon": "soon",
	} {
		on(store, "ls").Want(t, cli.ExitUsage, "--store", wantText)
	}
	unreachable := loopback.Addr(t)
	for _, form := range []string{
		"postgres://x:secret@%s/z", "mysql://x:secret@%s/z", "mariadb://x:secret@%s/z?tls=skip-verify",
		"sqlserver://x:secret@%s?database=z",
	} {
		on(fmt.Sprintf(form, unreachable), "acquire", "job", "--owner", "x").Want(t, cli.ExitUnavailable, "127.0.0.1")
	}
	clitest.Run(t, nil, "ls", "--store", "sqlite:x", "--addr", unreachable).Want(t, cli.ExitUsage, "cannot be used together")
	clitest.Run(t, nil, "ls", "--store", "sqlite:x", "--table", "a b").Want(t, cli.ExitUsage, "--table")
	clitest.Run(t, nil, "sql", "create").Want(t, cli.ExitUsage, "--store")
}

// --addr takes precedence over RAFTLEASE_STORE, and --store over RAFTLEASE_ADDR. Otherwise the command would use a
// lease in the wrong store.
func TestStore_FlagsOverrideVariables(t *testing.T) {
	addr, table := clitest.OpenSingleNode(t), "sqlite:"+filepath.Join(t.TempDir(), "leases.db")
	clitest.Run(t, nil, "sql", "create", "--store", table).Want(t, cli.ExitOK)
	clitest.Run(t, nil, "acquire", "x", "--owner", "of the table", "--ttl", "1h", "--store", table).Want(t, cli.ExitOK)
	clitest.Run(t, nil, "acquire", "x", "--owner", "of the cluster", "--ttl", "1h", "--addr", addr).Want(t, cli.ExitOK)
	env := map[string]string{"RAFTLEASE_ADDR": addr, "RAFTLEASE_STORE": table}
	for _, c := range []struct{ flag, value, owner string }{{"--addr", addr, "of the cluster"}, {"--store", table, "of the table"}} {
		if out := clitest.Run(t, env, "get", "x", c.flag, c.value).Want(t, cli.ExitOK).Out; !strings.Contains(out, c.owner) {
			t.Errorf("with %s: %s", c.flag, out)
		}
	}
	clitest.Run(t, env, "get", "x").Want(t, cli.ExitUsage, "RAFTLEASE_ADDR and RAFTLEASE_STORE are both set")
}
