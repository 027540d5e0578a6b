package raftstore

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// addForeignFile creates a file of an application below dir.
func addForeignFile(t *testing.T, dir, name string) {
	path := filepath.Join(dir, name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("precious"), 0o644))
}

// readTree returns the mode and content of each file and directory below dir.
func readTree(t *testing.T, dir string) map[string]string {
	tree := map[string]string{}
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			b, _ := os.ReadFile(path) // a directory has no content
			tree[path] = info.Mode().String() + string(b)
		}
		return err
	}))
	return tree
}

// checkRepairIsRefused checks that neither Open nor SetAside succeeds or changes dir, and that SetAside names the file.
func checkRepairIsRefused(t *testing.T, dir, file string) {
	t.Helper()
	before := readTree(t, dir)
	checkOpenFails(t, Directory(dir))
	if _, err := Directory(dir).SetAside(LogStore{}); !errors.Is(err, ErrDirectory) || !strings.Contains(err.Error(), filepath.Join(dir, file)) {
		t.Errorf("set aside: got %v, want %v that names %s", err, ErrDirectory, file)
	}
	if !maps.Equal(readTree(t, dir), before) {
		t.Error("the directory has changed")
	}
}

// A new node refuses a directory in which an application uses one of its names.
func TestOwnership_NewDirectory(t *testing.T) {
	for _, name := range []string{dbFile, journalFile, boltFile, "snapshots/monday.tar", "snapshots/2026-12-27", "snapshots/2-9-1700000000000/state.bin"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			addForeignFile(t, dir, name)
			checkRepairIsRefused(t, dir, strings.TrimSuffix(name, "/state.bin"))
			if _, err := Open(Directory(dir), Options{}); name != dbFile && errors.Is(err, ErrDamaged) {
				t.Errorf("got %v, want no advice to empty the directory", err)
			}
		})
	}
	t.Run("the application's bbolt file", func(t *testing.T) {
		dir := t.TempDir()
		db, err := bbolt.Open(filepath.Join(dir, dbFile), 0o644, nil)
		must(t, err, db.Update(func(tx *bbolt.Tx) error {
			_, err := tx.CreateBucket([]byte("orders"))
			return err
		}), db.Close())
		checkRepairIsRefused(t, dir, dbFile)
	})
}

// A start removes the node's leftovers and nothing else, also if the directory's name looks like a pattern.
func TestOwnership_LaterFilesStay(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "[a]")
	mustClose(t, mustOpen(t, Directory(dir), Options{}))
	foreign := []string{
		boltFile, "raft.db.new-schema", "../a/raft.db.new-1",
		"snapshots/tuesday.tar", "snapshots/2026-12-27", "snapshots/2-9-1700000000000/state.bin",
	}
	own := []string{"raft.db.new-1", "snapshots/2-8-1700000000000"}
	for _, name := range append(own, foreign...) {
		addForeignFile(t, dir, name)
	}
	mustClose(t, mustOpen(t, LogStore{}.In(Directory(dir)), Options{}))
	for _, name := range foreign {
		if !exists(filepath.Join(dir, name)) {
			t.Errorf("%s was deleted", name)
		}
	}
	for _, name := range own {
		if exists(filepath.Join(dir, name)) {
			t.Errorf("the leftover %s was kept", name)
		}
	}
	bolt := Bolt(func(string) (BoltStore, error) { return nil, errors.New("the application's file was opened") })
	checkOpenFails(t, bolt.In(Directory(dir)), boltFile, "leaves it alone")
}

// A table without a journal, as a migration leaves it, does not overwrite an application's file with that name.
func TestOwnership_JournalIsNotOverwritten(t *testing.T) {
	dir := t.TempDir()
	must(t, createTableFile(filepath.Join(dir, dbFile), Records{}))
	addForeignFile(t, dir, journalFile)
	before := readTree(t, dir)
	checkOpenFails(t, Directory(dir), "leaves it alone")
	if !maps.Equal(readTree(t, dir), before) {
		t.Error("the directory has changed")
	}
}

// A repair neither moves an application's file nor replaces one in damaged/.
func TestOwnership_Repair(t *testing.T) {
	for _, name := range []string{boltFile, "snapshots/monday.tar", "damaged/journal", "damaged/snapshots/monday.tar"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			mustClose(t, mustOpen(t, Directory(dir), Options{}))
			must(t, os.Truncate(filepath.Join(dir, dbFile), 100))
			addForeignFile(t, dir, name)
			checkRepairIsRefused(t, dir, name)
		})
	}
}

// One recognizable file is enough to repair a directory, also for the second time.
func TestOwnership_RepairAgain(t *testing.T) {
	dir := t.TempDir()
	for _, damaged := range [][]string{{dbFile}, {journalFile}, {dbFile, journalFile}, {dbFile}} {
		s := mustOpen(t, Directory(dir), Options{})
		if len(damaged) == 2 {
			takeSnapshot(t, s, 1, "state")
		}
		must(t, s.Logs.StoreLog(entry(2)), s.Close())
		for _, name := range damaged {
			must(t, os.Truncate(filepath.Join(dir, name), 3))
		}
		checkOpenFails(t, Directory(dir), "corruption detected")
		_, err := Directory(dir).SetAside(LogStore{})
		must(t, err)
	}
}

// A file that cannot be read is not damaged, and is not moved. Reads of a directory fail, even for root.
func TestOpen_FailedReadIsNotDamage(t *testing.T) {
	for _, name := range []string{dbFile, journalFile} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			mustClose(t, mustOpen(t, Directory(dir), Options{}))
			must(t, os.Remove(filepath.Join(dir, name)))
			addForeignFile(t, dir, filepath.Join(name, "gives the directory a size"))
			if _, err := Open(Directory(dir), Options{}); !errors.Is(err, ErrDisk) || errors.Is(err, ErrDamaged) {
				t.Errorf("got %v, want %v and no damage", err, ErrDisk)
			}
			if _, err := Directory(dir).SetAside(LogStore{}); err == nil {
				t.Error("the unreadable file was moved")
			}
		})
	}
	t.Run("only bbolt's read fails", func(t *testing.T) {
		dir := t.TempDir()
		mustClose(t, mustOpen(t, Directory(dir), Options{}))
		if err := explainRejection(filepath.Join(dir, dbFile), bolterrors.ErrInvalid); err == nil || errors.Is(err, ErrDamaged) {
			t.Errorf("got %v, want an error and no damage", err)
		}
	})
	t.Run("a snapshot", func(t *testing.T) {
		disk := &faultyFilesDisk{memoryDisk: &memoryDisk{}}
		s := mustOpen(t, disk, Options{})
		must(t, s.Logs.StoreLogs(entries(1, 10)))
		for _, index := range []uint64{4, 8} { // first without and then with a previous snapshot
			takeSnapshot(t, s, index, "state")
			disk.interceptRead = func(io.Reader) (io.Reader, error) { return iotest.ErrReader(syscall.EIO), nil }
			if _, err := Open(disk, Options{}); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrDamaged) {
				t.Errorf("got %v, want %v and no damage", err, syscall.EIO)
			}
			disk.interceptRead = nil
			s = mustOpen(t, disk, Options{})
			if got, _ := newestSnapshot(t, s); got != index {
				t.Errorf("the newest snapshot has index %d, want %d", got, index)
			}
		}
	})
}
