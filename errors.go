package raftlease

import (
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/raftstore"
)

// Why a node has stopped by itself (Node.Err) or cannot be opened. Test with errors.Is;
// the text says what to do. The calls of a node that has stopped return the reason too,
// together with lease.ErrClosed, and so does the cause of the context of a job (lease.Run).
//
// After ErrRemoved, and after an error that is none of these, start the node again. After
// the others, and when Open returns lease.ErrInvalid, somebody has to look first: the next
// start would end in the same way.
var (
	// ErrRemoved: it was taken out of its cluster, or its cluster was followed by another
	// one. Started again it joins as a new member.
	ErrRemoved = membership.ErrRemoved

	// ErrDisk: the disk has hung or failed, is full, damaged or not writable, or the data
	// directory was removed.
	ErrDisk = raftstore.ErrDisk

	// ErrDirectory: the data directory is in use by another process, is a copy or an older
	// copy, or belongs to another cluster, or to another node than the certificate names.
	ErrDirectory = raftstore.ErrDirectory

	// ErrFounders: the nodes were given different lists of founders.
	ErrFounders = membership.ErrFounders

	// ErrVersion: another version of raftlease wrote the data directory, or the cluster uses
	// formats of a newer one.
	ErrVersion = raftstore.ErrVersion
)
