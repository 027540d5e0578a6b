package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// snapshotChunkSize is how much of a snapshot is written at once. The log shares the disk and can write between chunks.
// A snapshot written all at once would fill the page cache, and the log's next flush would wait for all of it.
const snapshotChunkSize = 1 << 20

// snapshotSink writes a snapshot that raft has taken or received.
type snapshotSink struct {
	snapshot
	store  *snapshotStore
	chunk  []byte // data not yet written
	closed bool
	err    error
}

// ID implements raft.SnapshotSink.
func (s *snapshotSink) ID() string { return s.snapshot.ID }

// Write implements raft.SnapshotSink.
func (s *snapshotSink) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), snapshotChunkSize-len(s.chunk))
		s.chunk, rest = append(s.chunk, rest[:n]...), rest[n:]
		if len(s.chunk) == snapshotChunkSize {
			if err := s.flush(); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (s *snapshotSink) flush() error {
	if s.closed {
		return errors.Join(s.err, errors.New("snapshot is closed"))
	}
	if s.store.aborted.Load() {
		return s.abort(errStopping)
	}
	err := s.store.watchdog.runWithTimeout("write snapshot", func() error {
		err := s.store.vol.Append(s.ID(), s.chunk)
		if err != nil { // the disk may be full: free the space before the log's next write
			_ = s.store.vol.Remove(s.ID()) // the error of the write is the one to report
		}
		return err
	})
	if err != nil {
		return s.abort(err)
	}
	s.Size += int64(len(s.chunk))
	s.Sum = crc32.Update(s.Sum, castagnoli, s.chunk)
	s.chunk = s.chunk[:0]
	return nil
}

// abort discards the snapshot.
func (s *snapshotSink) abort(err error) error {
	s.closed = true
	if err != nil {
		s.err = fmt.Errorf("snapshot %s: %w", s.ID(), err)
	}
	s.store.remove(s.ID())
	return s.err
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	if s.closed {
		return nil
	}
	return s.abort(nil)
}

// Close implements raft.SnapshotSink. It returns an error unless this snapshot is now the newest. A later snapshot may
// have arrived from the leader while raft was taking this one. Without the error, raft would treat this older snapshot
// as the start of the log.
func (s *snapshotSink) Close() error {
	if s.closed {
		return s.err
	}
	if err := s.flush(); err != nil {
		return err
	}
	if err := s.checkReadable(); err != nil {
		return s.abort(err)
	}
	if err := s.store.log.prefetchForSnapshot(s.snapshot); err != nil {
		return s.abort(err)
	}
	s.closed = true
	var old []snapshot
	s.err = s.store.watchdog.write("commit snapshot", func() error {
		old = s.store.list()
		kept := slices.DeleteFunc(slices.Clone(old), func(o snapshot) bool { return o.damaged && o.Index <= s.Index })
		kept = append([]snapshot{s.snapshot}, kept...)
		slices.SortStableFunc(kept, func(a, b snapshot) int { // a snapshot that started earlier may finish later
			return cmp.Compare(b.Index, a.Index)
		})
		changes, apply := s.store.log.alignWithSnapshot(s.snapshot)
		if err := s.store.commitList(kept[:min(len(kept), maxRetainedSnapshots)], changes); err != nil {
			return err
		}
		apply()
		return nil
	})
	if s.err != nil {
		return s.err
	}
	s.store.logger.Info("new snapshot", "index", s.Index, "bytes", s.Size)
	for _, o := range append(old, s.snapshot) {
		if !s.store.isRetained(o.ID) {
			s.store.remove(o.ID)
		}
	}
	if newest := s.store.newest(); newest.Index > s.Index {
		s.err = fmt.Errorf("snapshot %s: superseded by the snapshot at index %d", s.ID(), newest.Index)
	}
	return s.err
}

// checkReadable returns an error if this build cannot read the snapshot's state because a newer build wrote it. Such a
// snapshot must not replace a readable one. The check is skipped if the log contains the snapshot's last entry, because
// this build then produced the snapshot itself.
func (s *snapshotSink) checkReadable() error {
	if s.store.checkReadable == nil || s.store.log.containsLastEntryOf(s.snapshot) {
		return nil
	}
	r, err := s.store.open(s.snapshot)
	if err != nil {
		return err
	}
	defer r.Close()
	return s.store.checkReadable(r)
}
