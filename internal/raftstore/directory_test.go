package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/bbolt"
)

// As good as a read-only file system, also for root: nothing can be made there.
func TestDirectory_ThatCannotBeMadeIsRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(file, nil, 0o600))
	refused(t, Directory(file), "not a directory", "choose a path")
	refused(t, Directory(filepath.Join(file, "below")), "not a directory", "choose a path")
}

// G8: whoever cannot open a directory is told what to do. Root may write
// anywhere, so the errors are those of the system, not its deeds.
func TestDirectory_Advice(t *testing.T) {
	for errno, want := range map[syscall.Errno]string{
		syscall.EROFS:  "writable",
		syscall.EACCES: "writable",
		syscall.EPERM:  "writable",
		syscall.ENOSPC: "free up space",
	} {
		err := fmt.Errorf("file %s: %w", dbFile, &fs.PathError{Op: "open", Path: dbFile, Err: errno})
		if got := advise(err).Error(); !strings.Contains(got, want) {
			t.Errorf("advice for %v: got %q, want %q in it", err, got, want)
		}
	}
}

// Case 10: two handles of one directory, as two processes have.
func TestDirectory_InUseIsRefused(t *testing.T) {
	dir := Directory(t.TempDir())
	s := mustOpen(t, dir, Options{})
	refused(t, dir, "in use by another process", "stop it")
	mustClose(t, s)
	mustOpen(t, dir, Options{})
}

// Case 10: several make the same directory at once. One has it, and the others are told so.
func TestDirectory_MadeBySeveralAtOnce(t *testing.T) {
	root := t.TempDir()
	var all sync.WaitGroup
	for i := range 30 {
		all.Go(func() {
			dir := Directory(filepath.Join(root, fmt.Sprint(i)))
			opened := make(chan *Store, 4)
			var wg sync.WaitGroup
			for range cap(opened) {
				wg.Go(func() {
					s, err := Open(dir, Options{})
					if err == nil {
						opened <- s
					} else if !errors.Is(err, ErrDirectory) {
						t.Errorf("%v, want %v", err, ErrDirectory)
					}
				})
			}
			wg.Wait()
			if len(opened) != 1 {
				t.Errorf("%d have directory %s", len(opened), dir)
			}
			for range len(opened) {
				if err := (<-opened).Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

// A lost vote must not be taken for a vote that was never given.
func TestDirectory_DamageIsRefused(t *testing.T) {
	cut := func(size int64) func(string) error {
		return func(dir string) error { return os.Truncate(filepath.Join(dir, dbFile), size) }
	}
	for name, c := range map[string]struct {
		damage func(dir string) error
		says   string
	}{
		"the table is gone":  {func(dir string) error { return os.Remove(filepath.Join(dir, dbFile)) }, "the file is missing, but journal exists"},
		"the table is empty": {cut(0), "the file is empty"},
		"cut off early":      {cut(5000), dbFile},
		"cut off late":       {cut(40_000), dbFile},
		"none of ours": {func(dir string) error {
			return os.WriteFile(filepath.Join(dir, dbFile), []byte(strings.Repeat("not a database ", 5000)), 0o600)
		}, dbFile},
		"the journal is gone":    {func(dir string) error { return os.Remove(filepath.Join(dir, journalFile)) }, "file journal: corruption detected: the file is missing"},
		"the journal is cut off": {func(dir string) error { return os.Truncate(filepath.Join(dir, journalFile), journalSize) }, "the file has 524288 bytes"},
		"the journal of another directory": {func(dir string) error {
			other, _ := filled(t)
			return os.Rename(filepath.Join(other, journalFile), filepath.Join(dir, journalFile))
		}, "does not belong to this raft.db"},
		"an old table beside its journal": {func(dir string) error {
			old, err := os.ReadFile(filepath.Join(dir, dbFile))
			s := mustOpen(t, Directory(dir), Options{})
			must(t, err, s.Logs.StoreLogs(entries(600, 601)), s.Logs.StoreLogs(entries(602, 603)))
			mustClose(t, s)
			return os.WriteFile(filepath.Join(dir, dbFile), old, 0o600)
		}, "the file is newer than raft.db"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, _ := filled(t)
			must(t, c.damage(dir))
			before, _ := os.ReadFile(filepath.Join(dir, dbFile))
			refused(t, Directory(dir), c.says, "with an empty directory")
			if after, _ := os.ReadFile(filepath.Join(dir, dbFile)); string(after) != string(before) {
				t.Error("the refused file was changed")
			}
		})
	}
}

// A service may change its working directory while its node runs.
func TestDirectory_RelativePathStaysWhereItWas(t *testing.T) {
	t.Chdir(t.TempDir())
	s := mustOpen(t, Directory("data"), Options{})
	t.Chdir(t.TempDir())
	must(t, s.vol.Check())
	takeSnapshot(t, s, 1, "state")
	if _, state := newestSnapshot(t, s); state != "state" {
		t.Errorf("snapshot: got %q, want what was written", state)
	}
}

// The first format was raft-boltdb's, with two tables.
func TestDirectory_OfAnEarlierVersionIsRefused(t *testing.T) {
	dir := t.TempDir()
	db, err := bbolt.Open(filepath.Join(dir, dbFile), 0o600, &bbolt.Options{NoFreelistSync: true})
	must(t, err, db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte("logs"))
		_, err2 := tx.CreateBucket([]byte("conf"))
		return errors.Join(err, err2)
	}), db.Close())
	refused(t, Directory(dir), "format of the first release", "start a node on it")
}

// A node that goes on in a directory that is gone would acknowledge what no restart
// finds.
func TestDirectory_DeletedOrReplacedUnderARunningNode(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for name, change := range map[string]func(dir string) error{
		"deleted": os.RemoveAll,
		"moved":   func(dir string) error { return os.Rename(dir, dir+".old") },
		"replaced": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, told := filepath.Join(t.TempDir(), "data"), make(chan error, 1)
			s := mustOpen(t, Directory(dir), Options{Failed: func(err error) { told <- err }})
			must(t, change(dir))
			select {
			case err := <-told:
				if !errors.Is(err, ErrDisk) || !strings.Contains(err.Error(), "deleted or replaced") {
					t.Errorf("told %v, want %v with the reason", err, ErrDisk)
				}
			case <-time.After(5 * time.Second):
				t.Fatal("nobody was told within 5s")
			}
			if err := s.Logs.StoreLog(entry(1)); !errors.Is(err, ErrDisk) {
				t.Errorf("append: got %v, want %v", err, ErrDisk)
			}
		})
	}
}

// bbolt reads its file as memory: where that ends it faults, which would end the
// process.
func TestDirectory_TableIsCutOffUnderARunningNode(t *testing.T) {
	dir, _ := filled(t)
	s := mustOpen(t, Directory(dir), Options{})
	must(t, os.Truncate(filepath.Join(dir, dbFile), 4096))
	if err := s.Logs.StoreLogs(entries(600, 700)); !errors.Is(err, ErrDisk) || !strings.Contains(err.Error(), dbFile) {
		t.Errorf("append: got %v, want %v with the file's name", err, ErrDisk)
	}
	mustClose(t, s)
}

// The process may change its working directory later.
func TestDirectory_StaysWhereItWasOpened(t *testing.T) {
	t.Chdir(t.TempDir())
	v, _, err := Directory("data").Open(Records{"identity": []byte("x")})
	must(t, err)
	t.Chdir(t.TempDir())
	must(t, v.Check())
	must(t, v.Append("1", []byte("state")))
	must(t, v.Close())
}
