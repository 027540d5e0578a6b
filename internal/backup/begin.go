package backup

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
	"github.com/raftlease/raftlease/internal/state"
)

// later is how far the log of a cluster begins behind the state that it has from another
// one: more than that one can have written since. So watchers and clients who remember an
// index notice that what they know is old.
const later = 1 << 40

// Begin makes disk that of a server which begins a new cluster with the state of b, when
// its node starts. wait is for how long after that a grant of the last one may still be
// believed. Everything else on the disk is gone; an error leaves it as it was.
func (b Backup) Begin(disk *raftstore.Store, wait time.Duration) error {
	index := b.State.Index() + later
	id := membership.Successor(b.Past, index, wait)
	return disk.Reset(id, replica.Voters(id.Disk), index, func(w io.Writer) error {
		return b.State.Successor(id.Cluster, index).Write(w)
	})
}

// Empty reports whether nothing but an identity is on the disk.
func Empty(disk *raftstore.Store) bool {
	has, err := disk.HasState()
	return err == nil && !has && disk.Identity().Cluster == ""
}

// Of returns the state of a disk whose node is stopped, with all entries of its log. The
// last of them may never have been committed: then somebody was told that what they do is
// perhaps done (G6), and it is done.
func Of(disk *raftstore.Store) (b Backup, err error) {
	id := disk.Identity()
	b = Backup{Node: id.Node, Past: membership.PastOf(id)}
	m := state.New(id.Cluster)
	if !id.Member {
		return b, errors.New("the directory does not belong to a cluster member")
	}
	snapshots, err := disk.Snapshots.List()
	if err != nil {
		return b, err
	}
	next := uint64(1)
	for _, s := range snapshots { // one at most
		_, r, err := disk.Snapshots.Open(s.ID)
		if err != nil {
			return b, err
		}
		snapshot, err := state.ReadSnapshot(r)
		if err := errors.Join(err, r.Close()); err != nil {
			return b, err
		}
		if err := m.Replace(snapshot); err != nil {
			return b, err
		}
		next = s.Index + 1
	}
	_, last := disk.Last()
	for ; next <= last; next++ {
		var l raft.Log
		if err := disk.Logs.GetLog(next, &l); err != nil {
			return b, fmt.Errorf("log entry %d: %w", next, err)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		e, err := state.DecodeEntry(l.Data)
		if err != nil {
			return b, fmt.Errorf("log entry %d: %w", next, err)
		}
		m.ApplyEntry(l.Index, l.Term, e)
	}
	b.State = m.Snapshot()
	return b, nil
}
