package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/raftlease/raftlease/internal/fsync"
)

const (
	dbFile      = "raft.db"
	snapshotDir = "snapshots"
	lockTimeout = 500 * time.Millisecond
)

// Directory is a Disk in a directory of the file system. The files raft.db and journal in it
// have the records, except those that a LogStore keeps in raft-boltdb.db. raft.db is locked while a
// process has it open.
type Directory string

// String implements Disk.
func (d Directory) String() string { return "data directory " + string(d) }

// Missing reports whether no node has ever had d.
func (d Directory) Missing() bool {
	_, err := os.Stat(filepath.Join(string(d), dbFile))
	return errors.Is(err, fs.ErrNotExist) && checkUnused(string(d)) == nil
}

var errInUse = Mark(ErrDirectory, errors.New("in use by another process, or by another node in this process: "+
	"stop it, or give this node its own directory"))

// Open implements Disk, for offline operations. It reads a directory of either log store, and writes
// through the journal. If root calls it, the files that it creates belong to the directory's owner.
func (d Directory) Open(fresh Records) (Volume, Records, error) {
	return d.open(fresh, ownerFor, func(b *boltVolume, records Records) (Volume, error) {
		if b.id == nil {
			return b.volume, nil
		}
		return &inspected{b.volume, func() error { return b.toJournal(records) }}, nil
	})
}

// open locks the directory and reads all its records. If this build supports their format, choose
// returns the volume that takes the writes. ownerOf says who receives new files.
func (d Directory) open(fresh Records, ownerOf func(dir string) *owner, choose func(*boltVolume, Records) (Volume, error)) (Volume, Records, error) {
	dir, err := filepath.Abs(string(d)) // the process may go elsewhere
	if err != nil {
		return nil, nil, advise(err)
	}
	owner := ownerOf(dir)
	err = makeDir(dir, owner)
	if err == nil {
		err = keepPrivate(dir)
	}
	if err != nil {
		return nil, nil, advise(err)
	}
	t, records, err := openTable(filepath.Join(dir, dbFile), fresh)
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, nil, errInUse
	case err != nil:
		return nil, nil, advise(fmt.Errorf("file %s: %w", dbFile, err))
	}
	if t.journal, err = openJournal(filepath.Join(dir, journalFile), records); err != nil {
		return nil, nil, errors.Join(advise(fmt.Errorf("file %s: %w", journalFile, err)), t.db.Close())
	}
	b := &boltVolume{volume: &volume{table: t, snapshots: filepath.Join(dir, snapshotDir), lock: lockOf(t.file), owner: owner}, path: filepath.Join(dir, boltFile)}
	var v Volume = b.volume
	err = errors.Join(owner.give(t.path), owner.give(t.journal.file.Name()), makeDir(b.snapshots, owner)) // after the table: see checkUnused
	if err != nil {
		return nil, nil, errors.Join(advise(err), b.Close())
	}
	if err = b.load(records); err == nil {
		if _, unsupported := identityIn(records); unsupported == nil { // else the Store refuses it
			v, err = choose(b, records)
		}
	}
	if err != nil {
		return nil, nil, errors.Join(advise(fmt.Errorf("file %s: %w", boltFile, err)), b.Close())
	}
	return v, records, nil
}

// makeDir makes a directory and its parents, so that they are there after a crash.
func makeDir(path string, o *owner) error {
	if s, err := os.Stat(path); err == nil && s.IsDir() {
		return nil
	}
	if parent := filepath.Dir(path); parent != path {
		if err := makeDir(parent, o); err != nil {
			return err
		}
	}
	err := os.Mkdir(path, 0o700)
	switch {
	case err == nil:
		err = o.give(path)
	case errors.Is(err, fs.ErrExist):
		err = danglingLink(path)
	}
	if err != nil {
		return err
	}
	return fsync.Dir(filepath.Dir(path))
}

// advise says what to do about a directory that cannot be opened.
func advise(err error) error {
	var advice string
	switch {
	case errors.Is(err, ErrVersion), errors.Is(err, ErrDirectory):
		return err
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		advice = cmp.Or(ownerAdvice(err), "make it writable for this process, or choose another directory")
	case errors.Is(err, syscall.ENOTDIR):
		advice = "choose a path that is a directory or can be created as one"
	case errors.Is(err, syscall.ENOSPC):
		advice = "free up space on this file system"
	case errors.Is(err, ErrDamaged):
		return damaged(err)
	default:
		return Mark(ErrDisk, err)
	}
	return Mark(ErrDisk, fmt.Errorf("%w: %s", err, advice))
}
