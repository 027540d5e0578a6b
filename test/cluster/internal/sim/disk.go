package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

var (
	errIO        = errors.New("input/output error")
	errDiskInUse = errors.New("taken by another process")
	errClosed    = errors.New("not open")
)

// writeKind is the kind of data that a write stores.
type writeKind string

// The kinds of writes.
const (
	writeLog      writeKind = "log"
	writeVote     writeKind = "vote" // a vote or a term
	writeIdentity writeKind = "identity"
	writeSnapshot writeKind = "snapshot"
)

var writeKinds = []writeKind{writeLog, writeVote, writeIdentity, writeSnapshot}

// writeKindOf classifies a write by the keys that package raftstore uses.
func writeKindOf(r raftstore.Records) writeKind {
	for key := range r {
		switch {
		case key == "raft":
			return writeVote
		case key == "identity", key == "lock":
			return writeIdentity
		case strings.HasPrefix(key, "entry "):
			return writeLog
		}
	}
	return writeSnapshot
}

// disk is a simulated disk. It outlives the processes that use it.
type disk struct {
	writeLatency func() time.Duration // returns the duration of a write without faults
	keepInFlight func() bool          // decides whether an in-flight write survives when the disk is detached

	// beforeWrite is called for each write of storage entries, before the write takes effect.
	beforeWrite func(stored, changes raftstore.Records)

	slowPeriod busyPeriod // active while a fault delays a write
	stall      busyPeriod // a write that begins in this period waits for its end

	mu       sync.Mutex
	image    *diskImage // the contents, as the current process has written them
	openedBy *process   // the process that has the disk open; nil for none
	// fault returns a write's additional duration and its error. It is nil for a healthy disk.
	fault func(writeKind) (time.Duration, error)

	lastWrite     writeKind
	snapshotFault bool // the latest write that began during a fault was part of a snapshot
}

// newDisk returns an empty disk for m.
func (w *world) newDisk(m *machine) *disk {
	return &disk{
		writeLatency: func() time.Duration {
			return w.baseLatency() + w.schedulingDelay(m) + time.Duration(m.writeTime.Load())
		},
		keepInFlight: w.coinFlip,
		beforeWrite:  func(stored, changes raftstore.Records) { w.traceViolation(w.replicas.checkWrite(stored, changes)) },
	}
}

// setFault makes the disk slow or failing, or healthy again if fault is nil.
func (d *disk) setFault(fault func(writeKind) (time.Duration, error)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault = fault
}

func (d *disk) isHealthy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fault == nil
}

// takeSnapshotFault returns snapshotFault, and clears it.
func (d *disk) takeSnapshotFault() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	hit := d.snapshotFault
	d.snapshotFault = false
	return hit
}

// detach takes the disk away from p, if p has it open. The next process finds the contents as they are now. p keeps a
// private copy, because the goroutines of a crashed process keep running.
func (d *disk) detach(p *process) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.openedBy == p {
		old := d.image
		d.openedBy, d.image = nil, old.copy(d.keepInFlight)
		old.mu.Lock()
		defer old.mu.Unlock()
		old.detached = true
	}
}

// moveSymptom is what a process observes after its disk has moved to another host.
type moveSymptom int

const (
	filesVanish moveSymptom = iota + 1 // the files are gone
	writesFail                         // the file system's cache still shows the files, but writes fail
	writesHang                         // like writesFail, but each write fails only after a long time
)

// moveAway is like detach, but also makes all later writes of p fail.
func (d *disk) moveAway(p *process, symptom moveSymptom) {
	d.mu.Lock()
	old := d.image
	d.mu.Unlock()
	d.detach(p)
	if old != nil {
		old.mu.Lock()
		defer old.mu.Unlock()
		old.moveSymptom = symptom
	}
}

// processDisk is the disk as one process sees it. It implements raftstore.Disk.
type processDisk struct {
	*disk
	process *process
}

// String implements raftstore.Disk.
func (processDisk) String() string { return "simulated disk" }

// Open implements raftstore.Disk.
func (d processDisk) Open(fresh raftstore.Records) (raftstore.Volume, raftstore.Records, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.openedBy != nil || d.process.crashed.Load() {
		return nil, nil, errDiskInUse
	}
	d.openedBy = d.process
	if d.image == nil {
		d.image = &diskImage{disk: d.disk, records: maps.Clone(fresh), files: map[string][]byte{}}
	}
	return volume{d.image, d.process.host}, maps.Clone(d.image.records), nil
}

// volume is a disk image that is open on a particular host. It implements raftstore.Volume.
type volume struct {
	*diskImage
	host string
}

// Lock implements raftstore.Volume.
func (v volume) Lock() string { return v.host }

// diskImage is the contents of a disk as one process sees them.
type diskImage struct {
	disk *disk

	mu           sync.Mutex
	records      raftstore.Records
	files        map[string][]byte
	pendingWrite imageChange // the write in flight; nil for none
	closed       bool
	detached     bool        // the disk has switched to a copy, so no other process sees later writes
	moveSymptom  moveSymptom // nonzero if the disk has moved while this image's process still runs
}

// imageChange applies a write to a disk image. If keep returns false, the write is lost or only partly applied.
type imageChange func(i *diskImage, keep func() bool)

func (i *diskImage) copy(keep func() bool) *diskImage {
	i.mu.Lock()
	defer i.mu.Unlock()
	c := &diskImage{disk: i.disk, records: maps.Clone(i.records), files: maps.Clone(i.files)}
	if i.pendingWrite != nil {
		i.pendingWrite(c, keep)
	}
	return c
}

// write waits for the duration of a write, and then applies c unless the write fails. A crashed process writes only
// to its private copy.
func (i *diskImage) write(kind writeKind, c imageChange) error {
	i.mu.Lock()
	i.pendingWrite = c
	moved := i.moveSymptom
	i.mu.Unlock()
	if moved == writesHang {
		time.Sleep(diskHangTime)
	}
	err := i.awaitWrite(kind)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.pendingWrite = nil
	if i.closed {
		return errClosed
	}
	if i.moveSymptom != 0 {
		return errIO
	}
	if err == nil {
		c(i, func() bool { return true })
	}
	return err
}

// awaitWrite sleeps for the duration of a write, and returns its error.
func (i *diskImage) awaitWrite(kind writeKind) error {
	i.disk.mu.Lock()
	fault, attached := i.disk.fault, i.disk.image == i
	if attached {
		if fault != nil || i.disk.stall.active() { // the installation of a snapshot ends with a write to the log
			i.disk.snapshotFault = kind == writeSnapshot || i.disk.lastWrite == writeSnapshot
		}
		i.disk.lastWrite = kind
	}
	i.disk.mu.Unlock()
	if attached && i.disk.stall.active() {
		time.Sleep(i.disk.stall.remaining())
	}
	if fault == nil || !attached {
		time.Sleep(i.disk.writeLatency())
		return nil
	}
	d, err := fault(kind)
	i.disk.slowPeriod.extend(d)
	time.Sleep(d + i.disk.writeLatency())
	i.disk.mu.Lock()
	defer i.disk.mu.Unlock()
	if i.disk.image != i {
		return nil // the image was detached meanwhile, so the disk's fault no longer applies
	}
	return err
}

// Write implements raftstore.Volume.
func (i *diskImage) Write(r raftstore.Records) error {
	return i.write(writeKindOf(r), func(i *diskImage, keep func() bool) {
		if keep() {
			if !i.detached {
				i.disk.beforeWrite(i.records, r)
			}
			for key, value := range r {
				i.records[key] = value
				if value == nil {
					delete(i.records, key)
				}
			}
		}
	})
}

// Append implements raftstore.Volume.
func (i *diskImage) Append(file string, data []byte) error {
	data = bytes.Clone(data)
	return i.write(writeSnapshot, func(i *diskImage, keep func() bool) {
		arrived := data
		if !keep() {
			arrived = data[:len(data)/2]
		}
		i.files[file] = slices.Concat(i.files[file], arrived)
	})
}

// Files implements raftstore.Volume.
func (i *diskImage) Files() ([]string, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Sorted(maps.Keys(i.files)), nil
}

// Read implements raftstore.Volume.
func (i *diskImage) Read(file string) (io.ReadCloser, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	b, ok := i.files[file]
	if !ok {
		return nil, fmt.Errorf("%s: %w", file, fs.ErrNotExist)
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

// Remove implements raftstore.Volume.
func (i *diskImage) Remove(file string) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.files, file)
	return nil
}

// Check implements raftstore.Volume.
func (i *diskImage) Check() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.moveSymptom == filesVanish {
		return errIO
	}
	return nil
}

// Close implements raftstore.Volume.
func (i *diskImage) Close() error {
	d := i.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.image == i { // otherwise another process may have the disk open
		d.openedBy, d.image = nil, i.copy(d.keepInFlight)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.closed = true
	return nil
}
