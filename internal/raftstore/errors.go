package raftstore

import "errors"

// The kinds of fault of a data directory that no restart cures.
var (
	// ErrDisk says that the disk has hung or failed, is full or damaged. It is what every
	// write returns from then on.
	ErrDisk = errors.New("disk failed")
	// ErrDirectory says that another process has the directory, or that it is a copy.
	ErrDirectory = errors.New("data directory does not belong to this node")
	// ErrVersion says that another version of raftlease has written what is to be read.
	ErrVersion = errors.New("format not supported by this version of raftlease")
)

// Mark returns err as an error that is kind, too. Its text stays: it says more.
func Mark(kind, err error) error { return marked{err, kind} }

type marked struct {
	error
	kind error
}

// Unwrap lets errors.Is find both.
func (m marked) Unwrap() []error { return []error{m.error, m.kind} }
