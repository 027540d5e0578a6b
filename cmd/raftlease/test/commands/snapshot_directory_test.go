package commands_test

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// backupDirectory is the directory "nightly", into which a test saves one backup for each night.
type backupDirectory struct {
	t      *testing.T
	nights int
}

func newBackupDirectory(t *testing.T) *backupDirectory {
	t.Chdir(t.TempDir())
	noError(t, os.Mkdir("nightly", 0o700))
	return &backupDirectory{t: t}
}

// fileOfNight returns the path of a night's backup. The first night is 1.
func fileOfNight(night int) string {
	return fmt.Sprintf("nightly/raftlease-2020-01-%02d-020000.backup", night)
}

// save saves a backup, and renames it as if it were that of the next night.
func (d *backupDirectory) save(env map[string]string, flags ...string) clitest.Result {
	d.t.Helper()
	before, _ := filepath.Glob("nightly/*") // the pattern is valid
	r := clitest.Run(d.t, env, append([]string{"snapshot", "save", "nightly"}, flags...)...)
	after, _ := filepath.Glob("nightly/*")
	added := slices.DeleteFunc(after, func(path string) bool { return slices.Contains(before, path) })
	if len(added) != 1 {
		d.t.Fatalf("the save has added %q, want one file\n%s", added, r.Err)
	}
	d.nights++
	noError(d.t, os.Rename(added[0], fileOfNight(d.nights)))
	return r
}

// writeAndSave writes to the store and saves it, on each of several nights.
func (d *backupDirectory) writeAndSave(env map[string]string, nights int, flags ...string) {
	d.t.Helper()
	for range nights {
		putAndRelease(d.t, env, "cursor", fmt.Sprint("row ", d.nights))
		d.save(env, flags...).Want(d.t, cli.ExitOK)
	}
}

// wantNights checks which nights still have their backup.
func (d *backupDirectory) wantNights(want ...int) {
	d.t.Helper()
	var got []int
	for night := 1; night <= d.nights; night++ {
		if _, err := os.Stat(fileOfNight(night)); err == nil {
			got = append(got, night)
		}
	}
	if !slices.Equal(got, want) {
		d.t.Errorf("the directory has the nights %v, want %v", got, want)
	}
}

// createTable creates an empty table in a SQLite file, and returns the environment that selects it.
func createTable(t *testing.T, file string) map[string]string {
	t.Helper()
	noError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	env := map[string]string{"RAFTLEASE_STORE": "sqlite:" + file}
	clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
	return env
}

func TestSnapshotSave_NamesTheFileInADirectory(t *testing.T) {
	newBackupDirectory(t)
	r := clitest.Run(t, createTable(t, "leases.db"), "snapshot", "save", "nightly/", "-o", "json").Want(t, cli.ExitOK)
	path := fmt.Sprint(r.ParseJSON(t)["path"])
	if dated, _ := filepath.Match("nightly/raftlease-2???-??-??-??????.backup", path); !dated {
		t.Errorf("the file is %q, want a dated name", path)
	}
	clitest.Run(t, nil, "snapshot", "inspect", path).Want(t, cli.ExitOK)
}

func TestSnapshotSave_DeletesOnlyWithKeep(t *testing.T) {
	d, table := newBackupDirectory(t), createTable(t, "leases.db")
	d.writeAndSave(table, 4)
	for _, keep := range []string{"0", "-1"} {
		clitest.Run(t, table, "snapshot", "save", "nightly", "--keep", keep).Want(t, cli.ExitUsage, "1 or more")
	}
	clitest.Run(t, table, "snapshot", "save", "missing", "--keep", "2").Want(t, cli.ExitUsage, "directory that exists")
	for _, target := range []string{"missing/", ""} {
		clitest.Run(t, table, "snapshot", "save", target).Want(t, cli.ExitFailed, "neither a file name nor a directory that exists")
	}
	noError(t, os.WriteFile("empty.db", nil, 0o600))
	clitest.Run(t, nil, "snapshot", "save", "nightly", "--keep", "1", "--store", "sqlite:empty.db").Want(t, cli.ExitUnavailable)
	d.wantNights(1, 2, 3, 4)
	d.writeAndSave(table, 1, "--keep", "3")
	d.wantNights(3, 4, 5)
	d.writeAndSave(table, 1, "--keep", "1")
	d.wantNights(6)
}

// These files are valid backups of the same store, so only their names protect them. The last is from a clock that is ahead.
func TestSnapshotSave_DeletesOnlyItsOwnEarlierFiles(t *testing.T) {
	d, table := newBackupDirectory(t), createTable(t, "leases.db")
	d.writeAndSave(table, 1)
	others := []string{
		"before-upgrade.backup", "raftlease-2019-01-01.backup", "raftlease-2019-01-01-020000.backup.orig",
		"raftlease-2019-01-01-020000.1.backup", "raftlease-2999-01-01-020000.backup",
	}
	for _, name := range others {
		noError(t, os.Link(fileOfNight(1), "nightly/"+name))
	}
	d.writeAndSave(table, 2, "--keep", "1")
	d.wantNights(3)
	for _, name := range others {
		_, err := os.Stat("nightly/" + name)
		noError(t, err)
	}
}

// The new table gets the same name again, so its later backups seem to continue those of the lost one.
func TestSnapshotSave_KeepsEveryBackupOfALostTable(t *testing.T) {
	d := newBackupDirectory(t)
	d.writeAndSave(createTable(t, "lost/leases.db"), 3, "--keep", "2")
	next := createTable(t, "new/leases.db")
	d.save(next, "--keep", "2").Want(t, cli.ExitFailed, "lost data of "+fileOfNight(3))
	d.writeAndSave(next, 5, "--keep", "2")
	d.wantNights(2, 3, 4, 8, 9)

	noError(t, os.Remove(fileOfNight(2)))
	noError(t, os.Remove(fileOfNight(3)))
	d.writeAndSave(next, 1, "--keep", "2")
	d.wantNights(9, 10)
}

// testKeepsBackupsOfAnotherDatabase saves two tables of one name to one directory. The second has later data under the same
// lease name, so only its database tells it apart.
func testKeepsBackupsOfAnotherDatabase(d *backupDirectory, production, staging map[string]string) {
	d.writeAndSave(production, 2, "--keep", "2")
	putAndRelease(d.t, staging, "cursor", "row 0")
	d.save(staging, "--keep", "2").Want(d.t, cli.ExitFailed, "another store")
	d.writeAndSave(staging, 3, "--keep", "2")
	d.wantNights(1, 2, 3, 5, 6)
}

func TestSnapshotSave_KeepsBackupsOfAnotherSQLiteFile(t *testing.T) {
	testKeepsBackupsOfAnotherDatabase(newBackupDirectory(t), createTable(t, "production/app.db"), createTable(t, "staging/app.db"))
}

func TestSnapshotSave_KeepsBackupsOfAnotherDatabase(t *testing.T) {
	test := func(t *testing.T, s *servers.Server, kind, store string) {
		createDatabase := func(name string) map[string]string {
			execAsAdmin(t, s, "CREATE "+kind+" "+name)
			env := map[string]string{"RAFTLEASE_STORE": strings.Replace(store, "NAME", name, 1)}
			clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
			return env
		}
		testKeepsBackupsOfAnotherDatabase(newBackupDirectory(t), createDatabase("production"), createDatabase("staging"))
	}
	t.Run("postgres", func(t *testing.T) {
		s := startServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
		test(t, s, "DATABASE", "postgres://raftlease@"+url.QueryEscape(s.Dir)+"/NAME")
	})
	t.Run("postgres with two schemas", func(t *testing.T) {
		s := startServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
		test(t, s, "SCHEMA", "postgres://raftlease@"+url.QueryEscape(s.Dir)+"/postgres?search_path=NAME")
	})
	t.Run("postgres with roles that may not read the catalog", func(t *testing.T) {
		s := startServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
		execAsAdmin(t, s, "CREATE ROLE production LOGIN", "CREATE ROLE staging LOGIN",
			"REVOKE SELECT ON ALL TABLES IN SCHEMA pg_catalog, information_schema FROM PUBLIC")
		test(t, s, "SCHEMA AUTHORIZATION", "postgres://NAME@"+url.QueryEscape(s.Dir)+"/postgres")
	})
	t.Run("mariadb", func(t *testing.T) {
		s := startServer(t, servers.MariaDB)
		test(t, s, "DATABASE", "mysql://root@/NAME?socket="+url.QueryEscape(filepath.Join(s.Dir, "socket")))
	})
}

// A restart is no loss. A disk that was rolled back is one, and so is a cluster that has started empty.
func TestSnapshotSave_ReportsEachLossOfAClusterOnce(t *testing.T) {
	d := newBackupDirectory(t)
	goOn := func(env map[string]string) { d.writeAndSave(env, 2, "--keep", "1") }
	reportLoss := func(env map[string]string) {
		d.save(env, "--keep", "1").Want(t, cli.ExitFailed, "lost data of "+fileOfNight(d.nights-1))
		goOn(env)
	}
	withNode(t, "disk", raftlease.LogStore{}, goOn)
	noError(t, os.CopyFS("rolled-back", os.DirFS("disk")))
	withNode(t, "disk", raftlease.LogStore{}, goOn)
	withNode(t, "rolled-back", raftlease.LogStore{}, reportLoss)
	withNode(t, "empty", raftlease.LogStore{}, reportLoss)
	d.wantNights(4, 5, 7, 8, 10)
}

// The new cluster has written the same name, and has a longer log than the lost one.
func TestSnapshotSave_ReportsALossThatTheClusterHasOutgrown(t *testing.T) {
	d := newBackupDirectory(t)
	withNode(t, "lost", raftlease.LogStore{}, func(env map[string]string) { d.writeAndSave(env, 1) })
	withNode(t, "new", raftlease.LogStore{}, func(env map[string]string) {
		for range 5 {
			putAndRelease(t, env, "cursor", "row 0")
		}
		d.save(env).Want(t, cli.ExitFailed, "lost data")
		d.writeAndSave(env, 2, "--keep", "1")
	})
	d.wantNights(1, 2, 4)
}

// A file that cannot be read may be the last good backup, or the evidence of a loss. It does not hide a later loss.
func TestSnapshotSave_KeepsAnUnreadableFileAndThoseBeforeIt(t *testing.T) {
	d, table := newBackupDirectory(t), createTable(t, "lost/leases.db")
	d.writeAndSave(table, 2)
	noError(t, os.WriteFile(fileOfNight(2), []byte("encrypted"), 0o600))
	d.save(table, "--keep", "1").Want(t, cli.ExitOK, "cannot read "+fileOfNight(2))
	d.writeAndSave(table, 2, "--keep", "1")
	d.wantNights(1, 2, 3, 5)

	noError(t, os.WriteFile(fileOfNight(5), []byte("encrypted"), 0o600))
	d.save(createTable(t, "new/leases.db"), "--keep", "1").Want(t, cli.ExitFailed, "lost data of "+fileOfNight(3))
}
