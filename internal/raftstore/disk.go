package raftstore

import (
	"fmt"
	"io"
)

// Disk is the place that a Store lives in. Directory is the one for real use; the
// simulation has its own.
type Disk interface {
	fmt.Stringer // names the place in errors

	// Open takes the disk for this process and returns all its records. A new disk
	// gets fresh with its first write, so that there is never one without.
	Open(fresh Records) (Volume, Records, error)
}

// Volume is a disk that this process has: a table of records, and files for
// snapshots. Write and Append are durable when they return. They are called one at
// a time, and no more once one of them has hung or Write has failed.
type Volume interface {
	// Write changes the table. A crash leaves all of the changes or none.
	Write(Records) error

	// Append adds data to a file, which it makes when it is missing. A crash leaves
	// any part of data.
	Append(file string, data []byte) error
	Files() ([]string, error)
	Read(file string) (io.ReadCloser, error) // fs.ErrNotExist if it is gone
	Remove(file string) error

	// Check returns an error when the disk is no longer there, or another one is in
	// its place.
	Check() error

	// Lock names the lock that Open took. Of two processes that get the same name, the first
	// had ended or closed the disk. Never empty.
	Lock() string

	// Close gives the disk back. It waits for a write that hangs, so that this one has
	// no effect on whoever has the disk next.
	Close() error
}

// Records maps keys to values. In a Write, a nil value removes the record.
type Records map[string][]byte
