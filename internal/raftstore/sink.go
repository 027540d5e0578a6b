package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// snapshotStep is how much of a snapshot is written at once. The log shares the
// disk: after each step it is its turn. A snapshot written in one go would fill
// the system's cache, and the log's next flush would wait for all of it.
const snapshotStep = 1 << 20

// sink writes a snapshot, one that raft took or received.
type sink struct {
	snapshot
	s    *snapshots
	step []byte // not written yet
	over bool
	err  error
}

// ID implements raft.SnapshotSink.
func (k *sink) ID() string { return k.snapshot.ID }

// Write implements raft.SnapshotSink.
func (k *sink) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), snapshotStep-len(k.step))
		k.step, rest = append(k.step, rest[:n]...), rest[n:]
		if len(k.step) == snapshotStep {
			if err := k.flush(); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (k *sink) flush() error {
	if k.over {
		return errors.Join(k.err, errors.New("snapshot is closed"))
	}
	if k.s.ended.Load() {
		return k.end(errEnded)
	}
	err := k.s.guard.try("write snapshot", func() error {
		err := k.s.vol.Append(k.ID(), k.step)
		if err != nil { // perhaps it fills the disk: in this turn, or the log's next write fails
			_ = k.s.vol.Remove(k.ID())
		}
		return err
	})
	if err != nil {
		return k.end(err)
	}
	k.Size += int64(len(k.step))
	k.Sum = crc32.Update(k.Sum, castagnoli, k.step)
	k.step = k.step[:0]
	return nil
}

// end gives the snapshot up.
func (k *sink) end(err error) error {
	k.over = true
	if err != nil {
		k.err = fmt.Errorf("snapshot %s: %w", k.ID(), err)
	}
	k.s.remove(k.ID())
	return k.err
}

// Cancel implements raft.SnapshotSink.
func (k *sink) Cancel() error {
	if k.over {
		return nil
	}
	return k.end(nil)
}

// Close implements raft.SnapshotSink. From now on the snapshot is the newest, or it is an error: while raft took its own, a
// later one of the leader's may have come. raft would take the earlier one for where the log begins.
func (k *sink) Close() error {
	if k.over {
		return k.err
	}
	if err := k.flush(); err != nil {
		return err
	}
	if err := k.understood(); err != nil {
		return k.end(err)
	}
	k.over = true
	var old []snapshot
	k.err = k.s.guard.write("commit snapshot", func() error {
		old = k.s.list()
		kept := slices.DeleteFunc(slices.Clone(old), func(o snapshot) bool { return o.damaged && o.Index <= k.Index })
		kept = append([]snapshot{k.snapshot}, kept...)
		slices.SortStableFunc(kept, func(a, b snapshot) int { // one that was begun earlier may be complete later
			return cmp.Compare(b.Index, a.Index)
		})
		changes, apply := k.s.entries.follow(k.snapshot)
		if err := k.s.keep(kept[:min(len(kept), snapshotsKept)], changes); err != nil {
			return err
		}
		apply()
		return nil
	})
	if k.err != nil {
		return k.err
	}
	k.s.log.Info("new snapshot", "index", k.Index, "bytes", k.Size)
	for _, o := range append(old, k.snapshot) {
		if !k.s.has(o.ID) {
			k.s.remove(o.ID)
		}
	}
	if newest := k.s.newest(); newest.Index > k.Index {
		k.err = fmt.Errorf("snapshot %s: superseded by the snapshot at index %d", k.ID(), newest.Index)
	}
	return k.err
}

// understood returns an error for a state that this build cannot read, because a
// newer one wrote it: it must not take the place of one that can be read. What the
// log leads to is of this build.
func (k *sink) understood() error {
	if k.s.readable == nil || k.s.entries.has(k.snapshot) {
		return nil
	}
	r, err := k.s.open(k.snapshot)
	if err != nil {
		return err
	}
	defer r.Close()
	return k.s.readable(r)
}
