package commands_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// Every spelling of a SQLite file name opens the same file, in which the lease is held.
func TestStore_SpellingsOfASQLiteFile(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	clitest.Run(t, nil, "sql", "create", "--store", "sqlite:leases.db").Want(t, cli.ExitOK)
	clitest.Run(t, nil, "acquire", "job", "--owner", "service", "--ttl", "1h", "--store", "sqlite:leases.db").Want(t, cli.ExitOK)
	for _, store := range []string{
		"sqlite:leases.db?_busy_timeout=5000", "sqlite:leases.db?_pragma=journal_mode(wal)", "sqlite:leases.db?",
		"sqlite:file:leases.db", "sqlite:file:lease%73.db?mode=rw", "file:leases.db?cache=private", "file://" + dir + "/leases.db",
		"sqlite:leases.db\r", "sqlite:leases.db\n", " sqlite: leases.db ", `"sqlite:leases.db"`, "'sqlite:leases.db'\r\n", `sqlite:"leases.db"`,
		"sqlite:~/leases.db", "sqlite://leases.db", "sqlite://" + dir + "/leases.db", "sqlite:///" + dir + "/leases.db",
		"sqlite://localhost" + dir + "/leases.db", "SQLite:./leases.db", "sqlite3:leases.db",
	} {
		if r := clitest.Run(t, map[string]string{"RAFTLEASE_STORE": store}, "acquire", "job", "--owner", "cron"); r.Code != cli.ExitHeld {
			t.Errorf("%q: exit code %d, %s", store, r.Code, r.Err)
		}
	}
	for store, wantText := range map[string]string{
		"sqlite::memory:": "in-memory", "file:leases.db?mode=memory": "in-memory", "sqlite:leases.db?nolock=1": "file locks",
		`sqlite:leases.db"`: "quote", "sqlite:leases.db\nsqlite:other.db": "line break", "sqlite:?mode=rw": "want a file",
	} {
		clitest.Run(t, nil, "ls", "--store", store).Want(t, cli.ExitUsage, wantText)
	}
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if name, _, _ := strings.Cut(f.Name(), "-"); name != "leases.db" {
			t.Errorf("%q was created", f.Name())
		}
	}
}

// Earlier releases treated parameters as part of the file name. A file that they created under such a name is still
// used, so its leases are not lost.
func TestStore_SQLiteFileOfAnEarlierRelease(t *testing.T) {
	file := filepath.Join(t.TempDir(), "leases.db")
	const parameters = "?_busy_timeout=5000"
	clitest.Run(t, nil, "sql", "create", "--store", "sqlite:"+file).Want(t, cli.ExitOK)
	clitest.Run(t, nil, "acquire", "job", "--owner", "a", "--ttl", "1h", "--store", "sqlite:"+file).Want(t, cli.ExitOK)
	if err := os.Rename(file, file+parameters); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t, nil, "acquire", "job", "--owner", "b", "--store", "sqlite:"+file+parameters).Want(t, cli.ExitHeld)
	clitest.Run(t, nil, "sql", "create", "--store", "sqlite:"+file).Want(t, cli.ExitOK)
	clitest.Run(t, nil, "acquire", "job", "--owner", "b", "--store", "sqlite:"+file+parameters).Want(t, cli.ExitUsage, "both", "exist")
}
