package commands_test

import (
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// wantUnsafeSettings checks that "sql check" names exactly these settings. It still succeeds, because test servers have them.
func wantUnsafeSettings(t *testing.T, store string, settings ...string) {
	t.Helper()
	clitest.Run(t, nil, "sql", "create", "--store", store).Want(t, cli.ExitOK)
	out := clitest.Run(t, nil, "sql", "check", store).Want(t, cli.ExitOK).Out
	listed, _ := clitest.Run(t, nil, "sql", "check", store, "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)["unsafe"].([]any)
	if len(listed) != len(settings) || strings.Count(out, "unsafe setting") != len(settings) {
		t.Errorf("want the unsafe settings %q, but the JSON has %q, and the output is:\n%s", settings, listed, out)
	}
	for _, setting := range settings {
		if !strings.Contains(out, setting) {
			t.Errorf("the output lacks %s:\n%s", setting, out)
		}
	}
}

func TestSQLCheck_NamesUnsafeSettings(t *testing.T) {
	socketOf := func(s *servers.Server) string {
		return "mysql://root@/" + servers.MariaDBName + "?socket=" + url.QueryEscape(filepath.Join(s.Dir, "socket"))
	}
	t.Run("sqlite", func(t *testing.T) {
		store := "sqlite:" + filepath.Join(t.TempDir(), "leases.db")
		wantUnsafeSettings(t, store)
		wantUnsafeSettings(t, store+"?_pragma=synchronous(off)", "synchronous")
	})
	t.Run("postgres", func(t *testing.T) {
		s := startServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
		store := "postgres://raftlease@" + url.QueryEscape(s.Dir) + "/postgres"
		wantUnsafeSettings(t, store, "fsync")
		noError(t, s.Stop())
		noError(t, s.Start("-c", "fsync=on"))
		wantUnsafeSettings(t, store)
		// Neon always runs without fsync, because its own storage keeps each commit. This setting identifies it.
		noError(t, s.Stop())
		noError(t, s.Start("-c", "fsync=off", "-c", "neon.timeline_id=00000000000000000000000000000001"))
		wantUnsafeSettings(t, store)
	})
	t.Run("mariadb", func(t *testing.T) {
		s := startServer(t, servers.MariaDB)
		execAsAdmin(t, s, "SET GLOBAL innodb_flush_log_at_trx_commit = 1").Close()
		wantUnsafeSettings(t, socketOf(s))
		noError(t, s.Stop())
		noError(t, s.Start("--innodb-flush-log-at-trx-commit=2", "--sysdate-is-now"))
		wantUnsafeSettings(t, socketOf(s), "innodb_flush_log_at_trx_commit", "sysdate-is-now")
	})
	t.Run("mysql", func(t *testing.T) {
		s := startMySQL(t)
		wantUnsafeSettings(t, socketOf(s), "innodb_flush_log_at_trx_commit", "sync_binlog")
		execAsAdmin(t, s, "SET GLOBAL innodb_flush_log_at_trx_commit = 1, sync_binlog = 1")
		wantUnsafeSettings(t, socketOf(s))
	})
}
