package raftstore

import (
	"encoding/json"
	"errors"
	"io"
	"maps"

	"github.com/hashicorp/raft"
)

// Reset replaces the content of the disk with the identity id and a state, which is stored as a raft snapshot at index
// in term 1. Only the claim is kept, because the process that holds it may still renew leases on another host. The
// change is a single write, so an error or a crash before that write leaves the disk unchanged. raft must not be
// running, and may start afterwards.
func (s *Store) Reset(id Identity, members raft.Configuration, index uint64, state func(io.Writer) error) error {
	if _, last := s.LastEntry(); index <= last {
		return errors.New("the state is not newer than the one in the data directory")
	}
	created, err := s.Snapshots.Create(1, index, 1, members, index, nil)
	if err != nil {
		return err
	}
	sink := created.(*snapshotSink)
	if err := state(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.flush(); err != nil {
		return err
	}
	firstTerm := voteState{Term: 1, Promised: 1}
	vote, err := json.Marshal(firstTerm)
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	changes, err := id.encode()
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := s.log.prefetchForSnapshot(sink.snapshot); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return s.watchdog.write("replace the state", func() error {
		entries, alignLog := s.log.alignWithSnapshot(sink.snapshot) // deletes all older entries
		maps.Copy(changes, entries)
		changes[voteKey] = vote
		if err := s.snaps.commitList([]snapshot{sink.snapshot}, changes); err != nil {
			return err
		}
		alignLog()
		s.Stable.replace(firstTerm)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.id = id.clone()
		return nil
	})
}
