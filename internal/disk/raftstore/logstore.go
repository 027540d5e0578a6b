package raftstore

import (
	"io"

	"github.com/hashicorp/raft"
)

// LogStore selects where a data directory keeps the Raft log and the vote. The zero value is the journal.
type LogStore struct {
	open func(path string) (BoltStore, error)
}

// BoltStore is the part of *raftboltdb.BoltStore that this package uses. Package boltstore supplies
// it, so that a program without that import does not compile raft-boltdb.
type BoltStore interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// Bolt returns the LogStore that writes through raft-boltdb.
func Bolt(open func(path string) (BoltStore, error)) LogStore { return LogStore{open} }

// String returns "journal" or "boltdb".
func (l LogStore) String() string {
	if l.open == nil {
		return "journal"
	}
	return "boltdb"
}

// In returns the Disk that uses this log store in dir. Opening it converts a directory that
// uses the other log store.
func (l LogStore) In(dir Directory) Disk { return convertingDisk{dir, l} }

type convertingDisk struct {
	Directory
	targetLogStore LogStore
}

// Open implements Disk.
func (c convertingDisk) Open(fresh Records) (Volume, Records, error) {
	keepOwner := func(string) *fileOwner { return nil } // a running node does not change the ownership of its files
	return c.open(fresh, keepOwner, func(b *boltVolume, records Records) (Volume, error) {
		if c.targetLogStore.open != nil {
			return b, b.openForWriting(c.targetLogStore.open, records)
		}
		return b.volume, b.convertToJournal(records)
	})
}

// lazyConversionVolume is a directory that uses raft-boltdb and was opened by an offline tool, which has no log store
// setting. The directory stays unchanged until the first write, which converts it to the journal.
type lazyConversionVolume struct {
	*volume
	convert func() error // nil once the conversion has succeeded
}

// Write implements Volume.
func (v *lazyConversionVolume) Write(changes Records) error {
	if v.convert != nil {
		if err := v.convert(); err != nil {
			return err
		}
		v.convert = nil
	}
	return v.volume.Write(changes)
}
