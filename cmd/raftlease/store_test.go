package main

import (
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/servers"
)

// The verbs on a table, with the same exit codes as on a cluster.
func TestCommand_Store(t *testing.T) {
	needsServer(t)
	for name, where := range map[string]func(t testing.TB) string{
		"sqlite": func(t testing.TB) string { return "sqlite:" + filepath.Join(t.TempDir(), "leases ?#%.db") },
		"postgres": func(t testing.TB) string {
			s := server(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
			return "postgres://raftlease@/postgres?host=" + url.QueryEscape(s.Dir)
		},
		"mysql": func(t testing.TB) string {
			s := server(t, servers.MariaDB)
			return "mysql://root@/" + servers.MariaDBName + "?socket=" + url.QueryEscape(filepath.Join(s.Dir, "socket"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := map[string]string{"RAFTLEASE_STORE": where(t), "RAFTLEASE_TABLE": "jobs"}
			command(t, env, "acquire", "job", "--owner", "x").want(t, exitUnavailable, "jobs", "sql create")
			r := command(t, env, "sql", "check").want(t, exitUnavailable, "jobs", "missing", "sql create")
			if !strings.Contains(r.out, name) || !strings.Contains(r.out, "jobs is missing") {
				t.Errorf("of a database without the table it says only\n%s", r.out)
			}
			command(t, env, "sql", "create").want(t, exitDone)
			command(t, env, "sql", "create").want(t, exitDone)
			checked(t, env, name)
			verbs(t, env)
		})
	}
}

// checked looks at what is said of a store in order, also when it is an argument.
func checked(t *testing.T, env map[string]string, dialect string) {
	t.Helper()
	args := []string{"sql", "check", env["RAFTLEASE_STORE"]}
	env = map[string]string{"RAFTLEASE_TABLE": env["RAFTLEASE_TABLE"]}
	got := command(t, env, append(args, "-o", "json")...).want(t, exitDone).json(t)
	if got["dialect"] != dialect || got["fits"] != true {
		t.Errorf("JSON %v, want the dialect %s and a table that fits", got, dialect)
	}
	for _, what := range []string{"version", "isolation", "clockAhead", "clockError", "grant", "renewal"} {
		if got[what] == nil || got[what] == "" {
			t.Errorf("JSON %v lacks %s", got, what)
		}
	}
	if r := command(t, env, args...).want(t, exitDone); !strings.Contains(r.out, "acquire latency") {
		t.Errorf("it does not say how fast a grant is:\n%s", r.out)
	}
}

// A password of a database is in no list of processes and in no message.
func TestCommand_StoreKeepsPasswords(t *testing.T) {
	t.Parallel()
	const password = "hunter2"
	nobody := loopback.Addr(t)
	for _, where := range []string{
		"postgres://app:" + password + "@" + nobody + "/app", "postgres://app@" + nobody + "/app?password=" + password,
		"mysql://app:" + password + "@" + nobody + "/app", "sqlserver://app:" + password + "@" + nobody + "?database=app",
		"postgres://app:" + password + "@" + nobody + "/app?sslmode=nonsense", "mysql://app:" + password + "@" + nobody + "/app?parseTime=nonsense",
		"postgres://app:" + password + "@[::1/app", "oracle://app:" + password + "@" + nobody,
		"postgres://app:" + password + "/x@" + nobody + "/app", "postgres://app:12/" + password + "@" + nobody + "/app",
		"postgres://app:x@y/" + password + "@" + nobody + "/app", "mysql://app:12?" + password + "@" + nobody + "/app",
		"sqlserver://sa@" + nobody + "?Password=" + password, "sqlserver://" + nobody + "?user id=sa&PWD=" + password,
		"postgres://localhost:1/" + password + "=@" + nobody + "/app", "postgres://app@" + nobody + "/app&password=" + password,
		"sqlserver://localhost;Password=" + password, "postgres://app@" + nobody + "/app?sslmode=disable?password=" + password,
		"postgres://app@" + nobody + "/app?sslmode=nonsense&pwd=" + password, "postgres://app@" + nobody + "/app?connect_timeout=x&Password=" + password,
		"postgres:app@" + nobody + "/app?pass=" + password + " x", "postgres://app@" + nobody + "/app?pwd=" + password + "%zz",
		"postgres://app@" + nobody + "/app?pwd=" + password + "=x", "postgres://app@" + nobody + "/app?pwd:" + password,
		"sqlserver://" + nobody + "?encrypt=nonsense&pass=" + password, "sqlserver://" + nobody + "?pwd=" + password + "&pwd=x",
		"mysql://app@" + nobody + "/app?parseTime=nonsense&pwd=" + password,
		"postgres://app:P@" + password + "@" + nobody + "/app", "postgresql://" + nobody + "?user=app&password=a@" + password,
		"postgres://app:1/" + password + "?a=b@" + nobody + "/app", "sqlserver://app:1/" + password + "?a=b@" + nobody,
		"postgres://localhost:1/" + password + "?a=b@localhost", "postgres://app:x@" + nobody + "/" + password + "?a=b@localhost",
		"postgres://app;" + password + "@" + nobody + "/app",
		"mysql://app:P@" + password + "@" + nobody + "/app", "sqlserver://app:P@" + password + "@" + nobody,
	} {
		for _, r := range []result{
			command(t, map[string]string{"RAFTLEASE_STORE": where}, "get", "x", "--timeout", "100ms"),
			command(t, nil, "get", "x", "--timeout", "100ms", "--store", where),
			command(t, nil, "sql", "check", where, "--timeout", "100ms", "-o", "json"),
			command(t, map[string]string{"RAFTLEASE_CLUSTER": where}, "node", "--dir", t.TempDir(), "--listen", "nowhere"),
			command(t, map[string]string{"RAFTLEASE_CLUSTER": where + "#orders"}, "node", "--dir", t.TempDir(), "--listen", "nowhere"),
		} {
			if strings.Contains(r.out+r.err, password) || r.code == exitDone {
				t.Errorf("exit code %d, stdout %s, stderr %s", r.code, r.out, r.err)
			}
		}
	}
	command(t, map[string]string{"RAFTLEASE_STORE": "postgres://" + nobody + "/app?sslmode=nonsense"}, "get", "x").want(t, exitUsage, "sslmode")
	command(t, map[string]string{"RAFTLEASE_STORE": "mysql://" + nobody + "/app?Password=x"}, "get", "x").want(t, exitUsage, "before the host")
	with := "postgres://app:" + password + "@" + nobody + "/app"
	for _, url := range []string{
		"postgres://app:x " + password + "@db/app", "jdbc:postgresql://app:" + password + strings.Repeat("x", 99) + "@db/app", "app:" + password + "@tcp(db)/app",
		with, "postgres://db/app?user=app&password=" + password, "sqlserver://db?PWD=" + password, "postgres://app@srv:" + password + "@db/app",
		"postgres://app:" + password + "," + password + "@db/app", "postgres://app:" + password + strings.Repeat("x", 99) + "@db/app",
	} {
		for _, args := range [][]string{
			{"sql", "create", url}, {"ls", "--addr", url, "-o", "json"}, {"ls", "--secret-file", url}, {"ls", "--timeout", url}, {"ls", "--table", url, "--store", "sqlite:" + t.TempDir() + "/db"},
		} {
			if r := command(t, nil, args...); strings.Contains(r.out+r.err, password) {
				t.Errorf("%q: stdout %s, stderr %s", args, r.out, r.err)
			}
		}
	}
	command(t, nil, "get", "x", "--store", with).want(t, exitUsage, "RAFTLEASE_STORE")
	for _, name := range []string{"password", "Password", "PWD", "sslpassword"} {
		command(t, nil, "get", "x", "--store", "sqlserver://"+nobody+"?"+name+"="+password).want(t, exitUsage, "RAFTLEASE_STORE")
	}
	command(t, map[string]string{"RAFTLEASE_STORE": "postgres://app:12/" + password + "@" + nobody + "/app"}, "get", "x").want(t, exitUsage, "user:password@host", "%2F")
	command(t, nil, "node", "--dir", t.TempDir(), "--cluster", with+"#orders").want(t, exitUsage, "RAFTLEASE_CLUSTER")
}

// server starts a private database server.
func server(t testing.TB, start func() (*servers.Server, error)) *servers.Server {
	t.Helper()
	s := servers.Require(t, start)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestCommand_StoreRefuses(t *testing.T) {
	on := func(store string, args ...string) result {
		t.Helper()
		r := command(t, map[string]string{"RAFTLEASE_STORE": store, "RAFTLEASE_TIMEOUT": "1s"}, args...)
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
	for store, says := range map[string]string{
		"leases.db": "sqlite:FILE", "sqlite:": "want a file", "oracle://x:secret@y/z": `"oracle"`,
		"mysql://x:secret@y": "want a database", "mysql://x:sec ret@y/z": "not a valid URL", "postgres://x:secret@y:port/z": "not a valid URL",
		"mysql://x:secret@y/z?timeout=soon": "soon",
	} {
		on(store, "ls").want(t, exitUsage, "--store", says)
	}
	for _, store := range []string{
		"postgres://x:secret@127.0.0.1:1/z", "mysql://x:secret@127.0.0.1:1/z", "mariadb://x:secret@127.0.0.1:1/z?tls=skip-verify",
		"sqlserver://x:secret@127.0.0.1:1?database=z",
	} {
		on(store, "acquire", "job", "--owner", "x").want(t, exitUnavailable, "127.0.0.1")
	}
	command(t, nil, "ls", "--store", "sqlite:x", "--addr", "127.0.0.1:1").want(t, exitUsage, "cannot be used together")
	command(t, nil, "ls", "--store", "sqlite:x", "--table", "a b").want(t, exitUsage, "--table")
	command(t, nil, "sql", "create").want(t, exitUsage, "--store")
}

// A table in the environment does not take the place of a cluster that was given, or the other
// way round: the lease would be another one.
func TestStore_FlagsGoBeforeVariables(t *testing.T) {
	addr, table := oneNode(t), "sqlite:"+filepath.Join(t.TempDir(), "leases.db")
	command(t, nil, "sql", "create", "--store", table).want(t, exitDone)
	command(t, nil, "acquire", "x", "--owner", "of the table", "--store", table).want(t, exitDone)
	command(t, nil, "acquire", "x", "--owner", "of the cluster", "--addr", addr).want(t, exitDone)
	env := map[string]string{"RAFTLEASE_ADDR": addr, "RAFTLEASE_STORE": table}
	for _, c := range []struct{ flag, value, owner string }{{"--addr", addr, "of the cluster"}, {"--store", table, "of the table"}} {
		if out := command(t, env, "get", "x", c.flag, c.value).want(t, exitDone).out; !strings.Contains(out, c.owner) {
			t.Errorf("with %s: %s", c.flag, out)
		}
	}
	command(t, env, "get", "x").want(t, exitUsage, "RAFTLEASE_ADDR and RAFTLEASE_STORE are both set")
}
