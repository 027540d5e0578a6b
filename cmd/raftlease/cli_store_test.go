package main

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/servers"
)

// The lease commands work on a SQL store, with the same exit codes as on a cluster.
func TestCommand_Store(t *testing.T) {
	for name, storeURL := range map[string]func(t testing.TB) string{
		"sqlite": func(t testing.TB) string { return "sqlite:" + filepath.Join(t.TempDir(), "leases ?#%.db") },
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
			runCLI(t, env, "acquire", "job", "--owner", "x").want(t, exitUnavailable, "jobs", "sql create")
			r := runCLI(t, env, "sql", "check").want(t, exitUnavailable, "jobs", "missing", "sql create")
			if !strings.Contains(r.out, name) || !strings.Contains(r.out, "jobs is missing") {
				t.Errorf("sql check does not report the missing table:\n%s", r.out)
			}
			runCLI(t, env, "sql", "create").want(t, exitOK)
			runCLI(t, env, "sql", "create").want(t, exitOK)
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
	got := runCLI(t, env, append(args, "-o", "json")...).want(t, exitOK).parseJSON(t)
	if got["dialect"] != dialect || got["fits"] != true {
		t.Errorf("JSON %v, want the dialect %s and a table that fits", got, dialect)
	}
	for _, what := range []string{"version", "isolation", "clockAhead", "clockError", "grant", "renewal"} {
		if got[what] == nil || got[what] == "" {
			t.Errorf("JSON %v lacks %s", got, what)
		}
	}
	if r := runCLI(t, env, args...).want(t, exitOK); !strings.Contains(r.out, "acquire latency") {
		t.Errorf("sql check does not report the acquire latency:\n%s", r.out)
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
		for _, r := range []cliResult{
			runCLI(t, map[string]string{"RAFTLEASE_STORE": storeURL}, "get", "x", "--timeout", "100ms"),
			runCLI(t, nil, "get", "x", "--timeout", "100ms", "--store", storeURL),
			runCLI(t, nil, "sql", "check", storeURL, "--timeout", "100ms", "-o", "json"),
			runCLI(t, map[string]string{"RAFTLEASE_CLUSTER": storeURL}, "node", "--dir", t.TempDir(), "--listen", "nowhere"),
			runCLI(t, map[string]string{"RAFTLEASE_CLUSTER": storeURL + "#orders"}, "node", "--dir", t.TempDir(), "--listen", "nowhere"),
		} {
			if strings.Contains(r.out+r.err, password) || r.code == exitOK {
				t.Errorf("exit code %d, stdout %s, stderr %s", r.code, r.out, r.err)
			}
		}
	}
	runCLI(t, map[string]string{"RAFTLEASE_STORE": "postgres://" + unreachable + "/app?sslmode=nonsense"}, "get", "x").want(t, exitUsage, "sslmode")
	runCLI(t, map[string]string{"RAFTLEASE_STORE": "mysql://" + unreachable + "/app?Password=x"}, "get", "x").want(t, exitUsage, "before the host")
	withPassword := "postgres://app:" + password + "@" + unreachable + "/app"
	for _, url := range []string{
		"postgres://app:x " + password + "@db/app", "jdbc:postgresql://app:" + password + strings.Repeat("x", 99) + "@db/app", "app:" + password + "@tcp(db)/app",
		withPassword, "postgres://db/app?user=app&password=" + password, "sqlserver://db?PWD=" + password, "postgres://app@srv:" + password + "@db/app",
		"postgres://app:" + password + "," + password + "@db/app", "postgres://app:" + password + strings.Repeat("x", 99) + "@db/app",
	} {
		for _, args := range [][]string{
			{"sql", "create", url}, {"ls", "--addr", url, "-o", "json"}, {"ls", "--secret-file", url}, {"ls", "--timeout", url}, {"ls", "--table", url, "--store", "sqlite:" + t.TempDir() + "/db"},
		} {
			if r := runCLI(t, nil, args...); strings.Contains(r.out+r.err, password) {
				t.Errorf("%q: stdout %s, stderr %s", args, r.out, r.err)
			}
		}
	}
	runCLI(t, nil, "get", "x", "--store", withPassword).want(t, exitUsage, "RAFTLEASE_STORE")
	for _, name := range []string{"password", "Password", "PWD", "sslpassword"} {
		runCLI(t, nil, "get", "x", "--store", "sqlserver://"+unreachable+"?"+name+"="+password).want(t, exitUsage, "RAFTLEASE_STORE")
	}
	runCLI(t, map[string]string{"RAFTLEASE_STORE": "postgres://app:12/" + password + "@" + unreachable + "/app"}, "get", "x").want(t, exitUsage, "user:password@host", "%2F")
	runCLI(t, nil, "node", "--dir", t.TempDir(), "--cluster", withPassword+"#orders").want(t, exitUsage, "RAFTLEASE_CLUSTER")
}

// startServer starts a private database server.
func startServer(t testing.TB, start func() (*servers.Server, error)) *servers.Server {
	t.Helper()
	skipIfShort(t, "starts a database server")
	s := servers.Require(t, start)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestCommand_StoreRejectsBadInput(t *testing.T) {
	on := func(store string, args ...string) cliResult {
		t.Helper()
		r := runCLI(t, map[string]string{"RAFTLEASE_STORE": store}, args...)
		if strings.Contains(r.err+r.out, "secret") {
			t.Errorf("the password is shown: %s%s", r.err, r.out)
		}
		return r
	}
	for _, args := range [][]string{
		{"watch"}, {"handover", "job", "--to", "x"}, {"cluster", "status"}, {"cluster", "break", "job", "--yes"},
		{"get", "job", "--stale"}, {"ls", "--stale"},
	} {
		on("sqlite:"+filepath.Join(t.TempDir(), "x"), args...).want(t, exitUsage, "requires a cluster", "--store")
	}
	for store, wantText := range map[string]string{
		"leases.db": "sqlite:FILE", "sqlite:": "want a file", "oracle://x:secret@y/z": `"oracle"`,
		"mysql://x:secret@y": "want a database", "mysql://x:sec ret@y/z": "not a valid URL", "postgres://x:secret@y:port/z": "not a valid URL",
		"mysql://x:secret@y/z?timeout=soon": "soon",
	} {
		on(store, "ls").want(t, exitUsage, "--store", wantText)
	}
	unreachable := loopback.Addr(t)
	for _, form := range []string{
		"postgres://x:secret@%s/z", "mysql://x:secret@%s/z", "mariadb://x:secret@%s/z?tls=skip-verify",
		"sqlserver://x:secret@%s?database=z",
	} {
		on(fmt.Sprintf(form, unreachable), "acquire", "job", "--owner", "x").want(t, exitUnavailable, "127.0.0.1")
	}
	runCLI(t, nil, "ls", "--store", "sqlite:x", "--addr", unreachable).want(t, exitUsage, "cannot be used together")
	runCLI(t, nil, "ls", "--store", "sqlite:x", "--table", "a b").want(t, exitUsage, "--table")
	runCLI(t, nil, "sql", "create").want(t, exitUsage, "--store")
}

// --addr takes precedence over RAFTLEASE_STORE, and --store over RAFTLEASE_ADDR. Otherwise the command would use a
// lease in the wrong store.
func TestStore_FlagsOverrideVariables(t *testing.T) {
	addr, table := openSingleNode(t), "sqlite:"+filepath.Join(t.TempDir(), "leases.db")
	runCLI(t, nil, "sql", "create", "--store", table).want(t, exitOK)
	runCLI(t, nil, "acquire", "x", "--owner", "of the table", "--ttl", "1h", "--store", table).want(t, exitOK)
	runCLI(t, nil, "acquire", "x", "--owner", "of the cluster", "--ttl", "1h", "--addr", addr).want(t, exitOK)
	env := map[string]string{"RAFTLEASE_ADDR": addr, "RAFTLEASE_STORE": table}
	for _, c := range []struct{ flag, value, owner string }{{"--addr", addr, "of the cluster"}, {"--store", table, "of the table"}} {
		if out := runCLI(t, env, "get", "x", c.flag, c.value).want(t, exitOK).out; !strings.Contains(out, c.owner) {
			t.Errorf("with %s: %s", c.flag, out)
		}
	}
	runCLI(t, env, "get", "x").want(t, exitUsage, "RAFTLEASE_ADDR and RAFTLEASE_STORE are both set")
}
