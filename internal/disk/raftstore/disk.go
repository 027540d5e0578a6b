package raftstore

import (
	"fmt"
	"io"
)

// Disk is the storage beneath a Store. Directory is the real implementation, and the simulation has its own.
type Disk interface {
	fmt.Stringer // names the disk in errors

	// Open locks the disk for this process and returns all its records. A new disk is created atomically with the
	// records in fresh, so no disk exists without them.
	Open(fresh Records) (Volume, Records, error)
}

// Volume is an open Disk: a table of records, and files for snapshots. Write and Append are durable when they return.
// The Store calls these two methods one at a time. It stops calling them after either has hung or Write has failed.
type Volume interface {
	// Write changes the table atomically: a crash leaves all of the changes or none.
	Write(Records) error

	// Append appends data to a file, which it creates if necessary. A crash may leave any part of data.
	Append(file string, data []byte) error
	Files() ([]string, error)
	Read(file string) (io.ReadCloser, error) // fs.ErrNotExist if the file is missing
	Remove(file string) error

	// Check returns an error if the disk has disappeared or has been replaced.
	Check() error

	// Lock returns a non-empty name for the lock that Open acquired. If two processes get the same name, the first
	// process is guaranteed to have exited or closed the disk before the second opened it.
	Lock() string

	// Close unlocks the disk. It waits for a hung write, so that the write cannot affect the disk's next user.
	Close() error
}

// Records maps keys to values. In a Write, a nil value removes the record.
type Records map[string][]byte
