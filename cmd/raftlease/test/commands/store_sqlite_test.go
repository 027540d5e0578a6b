package commands_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/lease"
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

// A command that does not create the table does not create a mistyped file either, which would become a second store.
func TestStore_MissingSQLiteFile(t *testing.T) {
	t.Chdir(t.TempDir())
	const want = `typo.db" does not exist`
	env := map[string]string{"RAFTLEASE_STORE": "sqlite:typo.db"}
	for _, line := range []string{
		"ls", "get job", "acquire job --owner a", "renew job --owner a --token 1", "release job --owner a --token 1",
		"put job --owner a --token 1 --data x", "jobs", "jobs show job", "jobs pause job", "bench", "snapshot save backup",
		"sql check", "sql prune --older-than 1d", "sql seal", "sql unseal",
	} {
		if err := clitest.Run(t, env, strings.Fields(line)...).CheckExit(cli.ExitUnavailable, want, "Check the file name"); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
	clitest.Run(t, nil, "cluster", "gone", "b/1f0c9a7be2d85e34", "--cluster", "sqlite:typo.db#orders").Want(t, cli.ExitFailed, want)
	clitest.Run(t, env, "__complete", "get", "")
	if files, err := os.ReadDir("."); err != nil || len(files) > 0 {
		t.Errorf("the commands created %v (%v)", files, err)
	}
}

// A command that waits for its store may start before the service that creates the file.
func TestStore_SQLiteFileAppearsLater(t *testing.T) {
	url := "sqlite:" + filepath.Join(t.TempDir(), "leases.db")
	store := clitest.OpenStore(t, []string{"--store", url})
	if _, err := store.Acquire(t.Context(), "job", "a", time.Hour); !errors.Is(err, lease.ErrUnavailable) {
		t.Fatalf("without the file: got %v, want ErrUnavailable", err)
	}
	clitest.Run(t, nil, "sql", "create", "--store", url).Want(t, cli.ExitOK)
	if _, err := store.Acquire(t.Context(), "job", "a", time.Hour); err != nil {
		t.Errorf("with the file: %v", err)
	}
}
