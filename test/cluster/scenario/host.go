package scenario

import (
	"bytes"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// virtualClock is a holder's clock in virtual time. The system clock would count the real time that a run takes.
type virtualClock struct{}

// Now implements clock.Holder.
func (virtualClock) Now() clock.Reading {
	now := time.Duration(time.Now().UnixNano())
	return clock.Reading{Boot: now, Wall: now}
}

// disk implements raftstore.Disk and raftstore.Volume in memory, for a node that is opened once.
type disk struct {
	writeTime time.Duration

	mu    sync.Mutex
	files map[string][]byte
}

func (d *disk) Open(fresh raftstore.Records) (raftstore.Volume, raftstore.Records, error) {
	d.files = map[string][]byte{}
	return d, maps.Clone(fresh), nil
}

// Write keeps nothing, because a node reads its records only when it opens.
func (d *disk) Write(raftstore.Records) error {
	time.Sleep(d.writeTime)
	return nil
}

func (d *disk) Append(file string, data []byte) error {
	time.Sleep(d.writeTime)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files[file] = slices.Concat(d.files[file], data)
	return nil
}

func (d *disk) Remove(file string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.files, file)
	return nil
}

func (d *disk) Files() ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.files)), nil
}

func (d *disk) Read(file string) (io.ReadCloser, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	data, ok := d.files[file]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (*disk) String() string { return "memory" }
func (*disk) Lock() string   { return "lock" }
func (*disk) Check() error   { return nil }
func (*disk) Close() error   { return nil }
