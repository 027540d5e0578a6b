package raftshim

import (
	"bytes"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// memoryDisk implements raftstore.Disk and raftstore.Volume in memory. Writes take time, so that the follower's own
// snapshots overlap with the messages that it receives.
type memoryDisk struct {
	mu                   sync.Mutex
	records              raftstore.Records
	files                map[string][]byte
	operationsUntilCrash int         // the crash happens when this count reaches 0
	contentsAtCrash      *memoryDisk // nil until the crash has happened
}

func (d *memoryDisk) crashAfter(operations int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.operationsUntilCrash = operations
}

func (d *memoryDisk) cancelCrash() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.operationsUntilCrash, d.contentsAtCrash = 0, nil
}

// runOperation runs one disk operation. If a crash is due, it first saves the disk's contents in contentsAtCrash.
func (d *memoryDisk) runOperation(operation func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.operationsUntilCrash--
	if d.operationsUntilCrash == 0 {
		d.contentsAtCrash = &memoryDisk{records: maps.Clone(d.records), files: maps.Clone(d.files)}
	}
	operation()
}

func (d *memoryDisk) Open(fresh raftstore.Records) (raftstore.Volume, raftstore.Records, error) {
	if d.records == nil {
		d.records, d.files = fresh, map[string][]byte{}
	}
	return d, maps.Clone(d.records), nil
}

func (d *memoryDisk) Write(changes raftstore.Records) error {
	time.Sleep(time.Millisecond)
	d.runOperation(func() {
		maps.Copy(d.records, changes)
		maps.DeleteFunc(d.records, func(_ string, v []byte) bool { return v == nil })
	})
	return nil
}

func (d *memoryDisk) Append(file string, data []byte) error {
	time.Sleep(time.Millisecond)
	d.runOperation(func() { d.files[file] = slices.Concat(d.files[file], data) })
	return nil
}

func (d *memoryDisk) Remove(file string) error {
	d.runOperation(func() { delete(d.files, file) })
	return nil
}

func (d *memoryDisk) Files() (names []string, _ error) {
	d.runOperation(func() { names = slices.Collect(maps.Keys(d.files)) })
	return names, nil
}

func (d *memoryDisk) Read(file string) (io.ReadCloser, error) {
	var data []byte
	var ok bool
	d.runOperation(func() { data, ok = d.files[file] })
	if !ok {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (*memoryDisk) String() string { return "memory" }
func (*memoryDisk) Lock() string   { return "lock" }
func (*memoryDisk) Check() error   { return nil }
func (*memoryDisk) Close() error   { return nil }
