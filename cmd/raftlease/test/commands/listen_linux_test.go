package commands_test

import (
	"database/sql"
	"net/url"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// Under cron, any output of "run --once" becomes a mail. The waiters cannot listen, because their users may not call
// pg_backend_pid, with which the listener detects a pooler.
func TestCommand_OnceIsSilentAboutAFailingListen(t *testing.T) {
	t.Parallel() // a failure is logged only when it has lasted a minute
	s := startServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	storeOf := func(user string) string { return "postgres://" + user + "@/postgres?host=" + url.QueryEscape(s.Dir) }
	admin := map[string]string{"RAFTLEASE_STORE": storeOf("raftlease")}
	clitest.Run(t, admin, "sql", "create").Want(t, cli.ExitOK)
	clitest.Run(t, admin, "acquire", "job", "--owner", "x", "--ttl", "1h").Want(t, cli.ExitOK)
	db, err := sql.Open(s.Driver, s.DSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(`CREATE USER plain; CREATE USER once; GRANT ALL ON raftlease TO plain, once;
		REVOKE EXECUTE ON FUNCTION pg_backend_pid() FROM PUBLIC`); err != nil {
		t.Fatal(err)
	}

	// The plain run shows that this wait is long enough for the warning.
	const wait = 75 * time.Second
	plain := clitest.Start(t, "run", "job", "--store", storeOf("plain"), "--wait", wait.String(), "--", "true")
	once := clitest.Start(t, "run", "job", "--store", storeOf("once"), "--wait", wait.String(), "--once", "1h", "--conflict-exit-code", "0", "--", "true")
	plain.WantExit(cli.ExitHeld, "cannot listen for releases")
	if r := once.Wait().Want(t, cli.ExitOK); r.Err != "" {
		t.Errorf("run --once printed: %s", r.Err)
	}
}
