package raftstore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/raftlease/raftlease/internal/fsync"
)

// volume is an open Directory.
type volume struct {
	*table
	snapshots string
	lock      string
	owner     *owner // of new files
}

// Lock implements Volume.
func (v *volume) Lock() string { return v.lock }

// Files implements Volume.
func (v *volume) Files() ([]string, error) {
	entries, err := os.ReadDir(v.snapshots)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// Append implements Volume. It fails while there is still room for as much again, so
// that the records can be written until the file is removed.
func (v *volume) Append(name string, data []byte) error {
	f, err := v.create(name)
	if err != nil {
		return err
	}
	before, err := v.appendTo(f, data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil || before > 0 {
		return err
	}
	return errors.Join(v.owner.give(f.Name()), fsync.Dir(v.snapshots))
}

// appendTo writes data at the end of f, which was before, if there is room for it twice.
func (v *volume) appendTo(f *os.File, data []byte) (before int64, err error) {
	before, err = f.Seek(0, io.SeekEnd)
	if err != nil {
		return before, err
	}
	v.growing.Lock()
	defer v.growing.Unlock()
	after := before
	if _, err = f.Write(data); err == nil {
		if _, err = f.Write(data); err == nil { // which never gets to the disk
			after += int64(len(data))
		}
	}
	return before, errors.Join(err, f.Truncate(after))
}

// create opens a file to append to. Somebody may have deleted the directory of the
// snapshots alone.
func (v *volume) create(name string) (*os.File, error) {
	open := func() (*os.File, error) {
		return os.OpenFile(filepath.Join(v.snapshots, name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	}
	f, err := open()
	if errors.Is(err, fs.ErrNotExist) && v.Check() == nil {
		if err := makeDir(v.snapshots, v.owner); err != nil {
			return nil, err
		}
		return open()
	}
	return f, err
}

// Read implements Volume.
func (v *volume) Read(name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(v.snapshots, name))
}

// Remove implements Volume.
func (v *volume) Remove(name string) error { return os.RemoveAll(filepath.Join(v.snapshots, name)) }
