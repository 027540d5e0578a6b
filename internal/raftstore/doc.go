// Package raftstore is what a node keeps on disk: raft's log, its vote, its
// snapshots, and who the node is.
//
// It promises that what is read is what was written, or that Open says which
// file is damaged and what to do; that a vote is stored as one value, and the
// highest term ever promised is known without a further write; that a disk which
// hangs or fails is reported once and then never written again; that the log is
// bounded in bytes; and that one process at a time has a directory, also when it
// moves to another host (see Store.Claim).
//
// It repairs one thing only: a damaged newest snapshot, when the log still tells
// the same.
package raftstore
