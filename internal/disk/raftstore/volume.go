package raftstore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/internal/base/fsync"
)

// volume is an open Directory.
type volume struct {
	*table
	snapshotPath string
	lockName     string
	fileOwner    *fileOwner // the user and group that new files are given to; may be nil
}

// Lock implements Volume.
func (v *volume) Lock() string { return v.lockName }

// Files implements Volume. It lists directories only beside the snapshot that a migration has written, because they
// are then the snapshots of the first release.
func (v *volume) Files() ([]string, error) {
	entries, err := os.ReadDir(v.snapshotPath)
	var names []string
	migrated := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return isSnapshotFile(e) && strings.HasSuffix(e.Name(), "-migrated") })
	for _, e := range entries {
		if !e.IsDir() || migrated {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Append implements Volume. It fails unless the disk has space for twice the data. The spare space lets the store write
// records until a snapshot that does not fit has been removed.
func (v *volume) Append(name string, data []byte) error {
	f, err := v.openForAppend(name)
	if err != nil {
		return err
	}
	oldSize, err := v.appendTo(f, data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil || oldSize > 0 {
		return err
	}
	return errors.Join(v.fileOwner.chown(f.Name()), fsync.Dir(v.snapshotPath))
}

// appendTo appends data to f if there is space for it twice, and returns the previous size of f.
func (v *volume) appendTo(f *os.File, data []byte) (oldSize int64, err error) {
	oldSize, err = f.Seek(0, io.SeekEnd)
	if err != nil {
		return oldSize, err
	}
	v.growthMu.Lock()
	defer v.growthMu.Unlock()
	newSize := oldSize
	if _, err = f.Write(data); err == nil {
		if _, err = f.Write(data); err == nil { // the second write only tests for space; it is truncated before it reaches the disk
			newSize += int64(len(data))
		}
	}
	return oldSize, errors.Join(err, f.Truncate(newSize))
}

// openForAppend opens or creates a snapshot file. It recreates the snapshot directory if only that was deleted. The
// caller seeks to the end, because Windows cannot truncate a file that was opened with O_APPEND.
func (v *volume) openForAppend(name string) (*os.File, error) {
	open := func() (*os.File, error) {
		return os.OpenFile(filepath.Join(v.snapshotPath, name), os.O_CREATE|os.O_WRONLY, 0o600)
	}
	f, err := open()
	if errors.Is(err, fs.ErrNotExist) && v.Check() == nil {
		if err := makeDir(v.snapshotPath, v.fileOwner); err != nil {
			return nil, err
		}
		return open()
	}
	return f, err
}

// Read implements Volume.
func (v *volume) Read(name string) (io.ReadCloser, error) {
	if runtime.GOOS == "windows" { // with os.Open, a snapshot could not be removed while it is being sent to a follower
		return os.OpenInRoot(v.snapshotPath, name)
	}
	return os.Open(filepath.Join(v.snapshotPath, name))
}

// Remove implements Volume.
func (v *volume) Remove(name string) error { return os.RemoveAll(filepath.Join(v.snapshotPath, name)) }
