package raftstore

import (
	"errors"

	"github.com/raftlease/raftlease/internal/base/errchain"
)

// These errors classify the problems with a data directory that a restart does not fix.
var (
	// ErrDisk reports that the disk has hung or failed, or is full or damaged. Every later write returns it.
	ErrDisk = errors.New("disk failed")
	// ErrDirectory reports that another process uses the directory, or that the directory is a copy.
	ErrDirectory = errors.New("data directory does not belong to this node")
	// ErrVersion reports that the data was written by an incompatible version of raftlease.
	ErrVersion = errors.New("format not supported by this version of raftlease")
)

// Mark returns an error that has the text of err and matches both err and kind in errors.Is.
func Mark(kind, err error) error { return errchain.Attach(err, kind) }
