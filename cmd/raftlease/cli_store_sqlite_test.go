package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Every spelling of a SQLite file name opens the same file, in which the lease is held.
func TestStore_SpellingsOfASQLiteFile(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	runCLI(t, nil, "sql", "create", "--store", "sqlite:leases.db").want(t, exitOK)
	runCLI(t, nil, "acquire", "job", "--owner", "service", "--ttl", "1h", "--store", "sqlite:leases.db").want(t, exitOK)
	for _, store := range []string{
		"sqlite:leases.db?_busy_timeout=5000", "sqlite:leases.db?_pragma=journal_mode(wal)", "sqlite:leases.db?",
		"sqlite:file:leases.db", "sqlite:file:lease%73.db?mode=rw", "file:leases.db?cache=private", "file://" + dir + "/leases.db",
		"sqlite:leases.db\r", "sqlite:leases.db\n", " sqlite: leases.db ", `"sqlite:leases.db"`, "'sqlite:leases.db'\r\n", `sqlite:"leases.db"`,
		"sqlite:~/leases.db", "sqlite://leases.db", "sqlite://" + dir + "/leases.db", "sqlite:///" + dir + "/leases.db",
		"sqlite://localhost" + dir + "/leases.db", "SQLite:./leases.db", "sqlite3:leases.db",
	} {
		if r := runCLI(t, map[string]string{"RAFTLEASE_STORE": store}, "acquire", "job", "--owner", "cron"); r.code != exitHeld {
			t.Errorf("%q: exit code %d, %s", store, r.code, r.err)
		}
	}
	for store, wantText := range map[string]string{
		"sqlite::memory:": "in-memory", "file:leases.db?mode=memory": "in-memory", "sqlite:leases.db?nolock=1": "file locks",
		`sqlite:leases.db"`: "quote", "sqlite:leases.db\nsqlite:other.db": "line break", "sqlite:?mode=rw": "want a file",
	} {
		runCLI(t, nil, "ls", "--store", store).want(t, exitUsage, wantText)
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
	runCLI(t, nil, "sql", "create", "--store", "sqlite:"+file).want(t, exitOK)
	runCLI(t, nil, "acquire", "job", "--owner", "a", "--ttl", "1h", "--store", "sqlite:"+file).want(t, exitOK)
	if err := os.Rename(file, file+parameters); err != nil {
		t.Fatal(err)
	}
	runCLI(t, nil, "acquire", "job", "--owner", "b", "--store", "sqlite:"+file+parameters).want(t, exitHeld)
	runCLI(t, nil, "sql", "create", "--store", "sqlite:"+file).want(t, exitOK)
	runCLI(t, nil, "acquire", "job", "--owner", "b", "--store", "sqlite:"+file+parameters).want(t, exitUsage, "both", "exist")
}
