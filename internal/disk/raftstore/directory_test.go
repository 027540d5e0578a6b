package raftstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/raftlease/raftlease/internal/testkit/timing"
)

// A path through a regular file stands in for a read-only file system, because even root cannot create it.
func TestDirectory_UncreatablePathIsRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(file, nil, 0o600))
	checkOpenFails(t, Directory(file), syscall.ENOTDIR.Error(), "choose a path")
	checkOpenFails(t, Directory(filepath.Join(file, "below")), syscall.ENOTDIR.Error(), "choose a path")
}

// G8: an error from opening a directory names the next step. The test constructs the errors, because root may write
// anywhere.
func TestDirectory_Advice(t *testing.T) {
	for errno, want := range map[syscall.Errno]string{
		syscall.EROFS:  "writable",
		syscall.EACCES: "writable",
		syscall.EPERM:  "writable",
		syscall.ENOSPC: "free up space",
	} {
		err := fmt.Errorf("file %s: %w", dbFile, &fs.PathError{Op: "open", Path: dbFile, Err: errno})
		if got := withOperatorAdvice(err).Error(); !strings.Contains(got, want) {
			t.Errorf("advice for %v: got %q, want %q in it", err, got, want)
		}
	}
}

// Case 10: the directory is opened twice, as by two processes.
func TestDirectory_InUseIsRefused(t *testing.T) {
	dir := Directory(t.TempDir())
	s := mustOpen(t, dir, Options{})
	checkOpenFails(t, dir, "in use by another process", "stop it")
	mustClose(t, s)
	mustOpen(t, dir, Options{})
}

// Case 10: several callers create the same directory at once. One opens it, and the others get ErrDirectory.
func TestDirectory_ConcurrentCreation(t *testing.T) {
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
				t.Errorf("%d stores opened directory %s, want 1", len(opened), dir)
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

// A damaged directory is refused. Otherwise a lost vote could be mistaken for a vote that was never cast.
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
		"truncated early":    {cut(5000), dbFile},
		"truncated late":     {cut(40_000), dbFile},
		"not a database": {func(dir string) error {
			return os.WriteFile(filepath.Join(dir, dbFile), []byte(strings.Repeat("not a database ", 5000)), 0o600)
		}, dbFile},
		"the journal is gone":      {func(dir string) error { return os.Remove(filepath.Join(dir, journalFile)) }, "file journal: corruption detected: the file is missing"},
		"the journal is truncated": {func(dir string) error { return os.Truncate(filepath.Join(dir, journalFile), journalSize) }, "the file has 524288 bytes"},
		"the journal of another directory": {func(dir string) error {
			other, _ := populatedDir(t)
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
			dir, _ := populatedDir(t)
			must(t, c.damage(dir))
			before, _ := os.ReadFile(filepath.Join(dir, dbFile))
			checkOpenFails(t, Directory(dir), c.says, "with an empty directory")
			if after, _ := os.ReadFile(filepath.Join(dir, dbFile)); string(after) != string(before) {
				t.Error("the refused file was changed")
			}
		})
	}
}

// A service may change its working directory while its node runs.
func TestStore_RelativePathSurvivesChdir(t *testing.T) {
	t.Chdir(t.TempDir())
	s := mustOpen(t, Directory("data"), Options{})
	t.Chdir(t.TempDir())
	must(t, s.vol.Check())
	takeSnapshot(t, s, 1, "state")
	if _, state := newestSnapshot(t, s); state != "state" {
		t.Errorf("snapshot: got %q, want what was written", state)
	}
}

// The first release used raft-boltdb's format, with two buckets.
func TestDirectory_LegacyFormatIsRefused(t *testing.T) {
	dir := t.TempDir()
	db, err := bbolt.Open(filepath.Join(dir, dbFile), 0o600, &bbolt.Options{NoFreelistSync: true})
	must(t, err, db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte("logs"))
		_, err2 := tx.CreateBucket([]byte("conf"))
		return errors.Join(err, err2)
	}), db.Close())
	checkOpenFails(t, Directory(dir), "format of the first release", "start a node on it")
}

// A node that continued without its directory would acknowledge writes that a restart cannot find.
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
			dir, failures := filepath.Join(t.TempDir(), "data"), make(chan error, 1)
			s := mustOpen(t, Directory(dir), Options{OnFailure: func(err error) { failures <- err }})
			must(t, change(dir))
			select {
			case err := <-failures:
				if !errors.Is(err, ErrDisk) || !strings.Contains(err.Error(), "deleted or replaced") {
					t.Errorf("OnFailure got %v, want %v with the reason", err, ErrDisk)
				}
			case <-time.After(timing.Limit(5 * time.Second)):
				t.Fatal("OnFailure was not called in time")
			}
			if err := s.Logs.StoreLog(entry(1)); !errors.Is(err, ErrDisk) {
				t.Errorf("append: got %v, want %v", err, ErrDisk)
			}
		})
	}
}

// bbolt maps its file into memory, so reading past the truncated end faults and would crash the process.
func TestDirectory_TableTruncatedWhileOpen(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not truncate a mapped file")
	}
	dir, _ := populatedDir(t)
	s := mustOpen(t, Directory(dir), Options{})
	must(t, os.Truncate(filepath.Join(dir, dbFile), 4096))
	if err := s.Logs.StoreLogs(entries(600, 700)); !errors.Is(err, ErrDisk) || !strings.Contains(err.Error(), dbFile) {
		t.Errorf("append: got %v, want %v with the file's name", err, ErrDisk)
	}
	mustClose(t, s)
}

// A volume that was opened by a relative path keeps working after the process changes its working directory.
func TestDirectory_RelativePathSurvivesChdir(t *testing.T) {
	t.Chdir(t.TempDir())
	v, _, err := Directory("data").Open(Records{"identity": []byte("x")})
	must(t, err)
	t.Chdir(t.TempDir())
	must(t, v.Check())
	must(t, v.Append("1", []byte("state")))
	must(t, v.Close())
}

// A snapshot can become obsolete while a slow follower is still receiving it.
func TestVolume_RemovesAFileThatIsBeingRead(t *testing.T) {
	v, _, err := Directory(t.TempDir()).Open(Records{})
	must(t, err)
	defer v.Close()
	must(t, v.Append("file", []byte("one ")))
	must(t, v.Append("file", []byte("two")))
	r, err := v.Read("file")
	must(t, err)
	removeErr := v.Remove("file")
	content, err := io.ReadAll(r)
	must(t, errors.Join(removeErr, err, r.Close()))
	if left, err := v.Files(); string(content) != "one two" || len(left) > 0 || err != nil {
		t.Errorf("read %q, and %q is left: %v", content, left, err)
	}
}
