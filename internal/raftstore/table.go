package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/raftlease/raftlease/internal/fsync"
)

// bucket is the only one in the file.
const bucket = "raftlease"

// sealKey is the key of a record about all others: the number of the write that it
// came with, and the sum of their weights. A damaged page number may lead to pages
// that are in order and out of date; then one of the two is wrong.
const sealKey = "seal"

// newSuffix is that of a file until all is in it.
const newSuffix = ".new-*"

// table keeps records in a bbolt file. They are read once, at the start.
type table struct {
	path string
	file *os.File
	db   *bbolt.DB
	sum  uint64 // of all weights

	journal *journal // nil while the file is made

	stuck atomic.Bool // a write ended in a fault and left bbolt locked

	// growing is held while the file may grow, and while a snapshot looks whether it leaves room for
	// that: then the disk may be full for a moment.
	growing sync.Mutex
}

// openTable opens the file at path, which it makes with the records in fresh when
// it is missing.
func openTable(path string, fresh Records) (*table, Records, error) {
	switch s, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		if err := makeTable(path, fresh); err != nil {
			return nil, nil, err
		}
	case err != nil:
		return nil, nil, err
	case s.Size() == 0: // bbolt would take it for a new one
		return nil, nil, damage("the file is empty")
	}
	// Reading needs the lock, and bbolt to read no more than the first pages.
	t := &table{path: path}
	if err := t.open(true); err != nil {
		if !errors.Is(err, bolterrors.ErrTimeout) && !errors.As(err, new(syscall.Errno)) {
			err = damage("%w", err)
		}
		return nil, nil, err
	}
	records, tx, err := t.read()
	if err := errors.Join(err, t.db.Close()); err != nil {
		return nil, nil, err
	}
	if err := t.open(false); err != nil {
		return nil, nil, err
	}
	var now int
	if err := t.db.View(func(x *bbolt.Tx) error { now = x.ID(); return nil }); err != nil || uint64(now) != tx {
		return nil, nil, errors.Join(Mark(ErrDirectory, errors.New("another process wrote to the file while it was being opened")), err, t.db.Close())
	}
	leftovers, _ := filepath.Glob(path + newSuffix)
	for _, l := range leftovers {
		_ = os.Remove(l)
	}
	return t, records, nil
}

func (t *table) open(readOnly bool) error {
	var err error
	t.db, err = bbolt.Open(t.path, 0o600, &bbolt.Options{
		ReadOnly: readOnly,
		Timeout:  lockTimeout,
		// A burst of appends and deletes otherwise leaves a long free list
		// that every later commit would write again.
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
		OpenFile: func(name string, flag int, perm os.FileMode) (*os.File, error) {
			f, err := os.OpenFile(name, flag, perm)
			t.file = f
			return f, err
		},
	})
	return err
}

// makeTable makes a file that is there with all of fresh or not at all, however it
// is interrupted, also when two processes do it at once.
func makeTable(path string, fresh Records) error {
	if err := checkUnused(filepath.Dir(path)); err != nil {
		return err
	}
	next, err := writeTable(filepath.Dir(path), fresh)
	if err != nil {
		return err
	}
	defer os.Remove(next)
	if err := os.Link(next, path); err != nil {
		// Another process may have been faster, and have removed this file as a leftover. Else
		// it is a file system without links.
		if _, err := os.Stat(path); err != nil {
			if err := os.Rename(next, path); err != nil {
				return err
			}
		}
	}
	return fsync.Dir(filepath.Dir(path))
}

// writeTable writes records durably to a temporary file in dir, and returns its path.
func writeTable(dir string, records Records) (path string, err error) {
	f, err := os.CreateTemp(dir, dbFile+newSuffix)
	if err != nil {
		return "", err
	}
	t := &table{path: f.Name()}
	if err = f.Close(); err == nil {
		err = t.open(false)
	}
	if err == nil {
		err = errors.Join(t.Write(records), t.Close())
	}
	if err != nil {
		_ = os.Remove(t.path)
	}
	return t.path, err
}

func checksum(key string, value []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(key), castagnoli), castagnoli, value)
}

// record returns a value as it is stored: behind its checksum.
func record(key string, value []byte) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(value)), checksum(key, value))
	return append(b, value...)
}

// weight is what a record adds to the seal. Plain checksums would not do: two that
// change in the same bits can have the same sum.
func weight(r []byte) uint64 {
	if r == nil {
		return 0
	}
	sum := uint64(binary.BigEndian.Uint32(r))
	return sum*sum + 1
}

// read returns all records and the number of the last write.
func (t *table) read() (Records, uint64, error) {
	info, err := t.file.Stat()
	if err != nil {
		return nil, 0, err
	}
	records := Records{}
	tx, err := readBuckets(t.file, info.Size(), buckets{bucket: func(key, b []byte) error {
		k := string(key)
		if len(b) < 4 || checksum(k, b[4:]) != binary.BigEndian.Uint32(b) {
			return damage("checksum mismatch in %s", k)
		}
		records[k] = b[4:]
		if k != sealKey {
			t.sum += weight(b)
		}
		return nil
	}})
	if err != nil {
		return nil, 0, err
	}
	if seal := records[sealKey]; !slices.Equal(seal, t.seal(tx)) {
		return nil, 0, damage("the last write is missing or incomplete")
	}
	delete(records, sealKey)
	return records, tx, nil
}

// seal returns the record about all others, as it is after write number tx.
func (t *table) seal(tx uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, tx), t.sum)
}

// Write implements Volume.
func (t *table) Write(changes Records) error {
	if t.journal == nil {
		return t.commit(changes)
	}
	if written, err := t.journal.write(changes); written || err != nil {
		return err
	}
	position, err := t.journal.position()
	if err != nil {
		return err
	}
	all := t.journal.changes
	maps.Copy(all, changes)
	maps.Copy(all, position)
	if err := t.commit(all); err != nil {
		return err
	}
	t.journal.begin()
	return nil
}

// commit changes the file itself.
func (t *table) commit(changes Records) (err error) {
	t.growing.Lock()
	defer t.growing.Unlock()
	// bbolt reads the file as memory. What the disk cannot deliver any more, or was cut
	// off, is a fault then, and what was damaged since the start may be a panic.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			t.stuck.Store(true)
			err = fmt.Errorf("file %s: %v", dbFile, r)
		}
	}()
	tx, err := t.db.Begin(true)
	if err != nil {
		return err
	}
	if err := t.change(tx, changes); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func (t *table) change(tx *bbolt.Tx, changes Records) error {
	b, err := tx.CreateBucketIfNotExists([]byte(bucket))
	if err != nil {
		return err
	}
	b.FillPercent = 0.9 // entries come in order
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		k, value := []byte(key), changes[key]
		t.sum -= weight(b.Get(k))
		if value == nil {
			err = b.Delete(k)
		} else {
			r := record(key, value)
			t.sum += weight(r)
			err = b.Put(k, r)
		}
		if err != nil {
			return err
		}
	}
	return b.Put([]byte(sealKey), record(sealKey, t.seal(uint64(tx.ID()))))
}

// Check implements Volume.
func (t *table) Check() error {
	for _, f := range []*os.File{t.file, t.journal.file} {
		if err := sameFile(f); err != nil {
			return fmt.Errorf("file %s was deleted or replaced while the node was running: %w", f.Name(), err)
		}
	}
	return nil
}

// sameFile returns an error unless f is still the file at the path by which it was opened.
func sameFile(f *os.File) error {
	opened, err := f.Stat()
	info, err2 := os.Stat(f.Name())
	if err = errors.Join(err, err2); err == nil && !os.SameFile(info, opened) {
		err = errors.New("the path now names a different file")
	}
	return err
}

// Close implements Volume.
func (t *table) Close() error {
	var err error
	if t.journal != nil {
		err = t.journal.file.Close()
	}
	if t.stuck.Load() {
		return errors.Join(err, t.file.Close())
	}
	return errors.Join(err, t.db.Close())
}
