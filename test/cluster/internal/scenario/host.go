package scenario

import (
	"bytes"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// NewHost returns the host with this name on network, for a node in virtual time. The node cannot dial once crashed is
// set.
func NewHost(name string, network *memnet.Network, disk raftstore.Disk, crashed *atomic.Bool) host.Host {
	on := host.Machine(name)
	on.Network, on.Disk, on.Holder = nodeNetwork{network.Host(name), crashed}, disk, virtualClock{}
	return on
}

// virtualClock is a holder's clock in virtual time. The system clock would count the real time that a run takes.
type virtualClock struct{}

// Now implements clock.Holder.
func (virtualClock) Now() clock.Reading {
	now := time.Duration(time.Now().UnixNano())
	return clock.Reading{Boot: now, Wall: now}
}

// Disk implements raftstore.Disk and raftstore.Volume in memory, for a node that is opened once.
type Disk struct {
	WriteTime time.Duration

	mu    sync.Mutex
	files map[string][]byte
}

func (d *Disk) Open(fresh raftstore.Records) (raftstore.Volume, raftstore.Records, error) {
	d.files = map[string][]byte{}
	return d, maps.Clone(fresh), nil
}

// Write keeps nothing, because a node reads its records only when it opens.
func (d *Disk) Write(raftstore.Records) error {
	time.Sleep(d.WriteTime)
	return nil
}

func (d *Disk) Append(file string, data []byte) error {
	time.Sleep(d.WriteTime)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files[file] = slices.Concat(d.files[file], data)
	return nil
}

func (d *Disk) Remove(file string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.files, file)
	return nil
}

func (d *Disk) Files() ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.files)), nil
}

func (d *Disk) Read(file string) (io.ReadCloser, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	data, ok := d.files[file]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (*Disk) String() string { return "memory" }
func (*Disk) Lock() string   { return "lock" }
func (*Disk) Check() error   { return nil }
func (*Disk) Close() error   { return nil }
