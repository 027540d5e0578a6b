package raftstore

import (
	"encoding/json"
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// Reset makes this disk that of another server, id, with a state as if raft had taken a
// snapshot of it at index, in term 1. All else that was on the disk is gone, except the claim
// of a process that may still renew leases on another host. That is one
// write: an error or a crash before it leaves the disk as it was. raft must not run, and
// nothing but Close may follow.
func (s *Store) Reset(id Identity, members raft.Configuration, index uint64, state func(io.Writer) error) error {
	if _, last := s.Last(); index <= last {
		return errors.New("the state is not newer than the one in the data directory")
	}
	created, err := s.Snapshots.Create(1, index, 1, members, index, nil)
	if err != nil {
		return err
	}
	k := created.(*sink)
	if err := state(k); err != nil {
		return errors.Join(err, k.Cancel())
	}
	if err := k.flush(); err != nil {
		return err
	}
	vote, err := json.Marshal(ballot{Term: 1, Promised: 1})
	if err != nil {
		return errors.Join(err, k.Cancel())
	}
	changes, err := id.record()
	if err != nil {
		return errors.Join(err, k.Cancel())
	}
	return s.guard.write("replace the state", func() error {
		entries, _ := s.log.follow(k.snapshot) // all that are older give way
		for key, value := range entries {
			changes[key] = value
		}
		changes[raftKey] = vote
		return s.snaps.keep([]snapshot{k.snapshot}, changes)
	})
}
