package raftlease

import (
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/membership"
)

// These errors say why [Open] failed or why a node stopped ([Node.Err]). Test for them with errors.Is; the full message
// gives the next step. Calls on a stopped node return an error that wraps both the reason and [lease.ErrClosed]. The
// contexts of running jobs are cancelled with the reason as their cause.
//
// Restart the node after ErrRemoved, or after an error that is not listed here.
//
// After ErrDisk, restart the node once the disk works. If its data directory was damaged or deleted, the node then
// rejoins as a new server, provided that a majority of the voters runs without it.
//
// ErrDirectory, ErrFounders, ErrVersion, and [lease.ErrInvalid] from Open need an operator, because a restart alone
// would fail in the same way.
var (
	// ErrRemoved means that the node was removed from its cluster, or that its cluster was replaced.
	// After a restart it joins as a new member.
	ErrRemoved = membership.ErrRemoved

	// ErrDisk means that a write timed out or failed, that the disk is full, corrupt or read-only, or
	// that the data directory was deleted.
	ErrDisk = raftstore.ErrDisk

	// ErrDirectory means that the data directory is in use by another process, is a copy or was rolled
	// back, or belongs to another cluster or to a node other than the one in the certificate.
	ErrDirectory = raftstore.ErrDirectory

	// ErrFounders means that the nodes that are forming a cluster have different lists of [Founders], or
	// that the address of a founder leads to several nodes.
	ErrFounders = membership.ErrFounders

	// ErrVersion means that this version of raftlease cannot read the data directory, or a format that
	// the cluster uses.
	ErrVersion = raftstore.ErrVersion
)
