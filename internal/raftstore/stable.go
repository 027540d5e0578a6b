package raftstore

import (
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
)

// Keys that hashicorp/raft uses (raft.go), and the record that replaces them.
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
	raftKey         = "raft"
)

// ballot is what a node must not forget. It is one record, so that a crash leaves
// all of it or the one before.
type ballot struct {
	Term      uint64 `json:"Term"`      // raft's current term
	VoteTerm  uint64 `json:"VoteTerm"`  // term of the last vote
	Candidate []byte `json:"Candidate"` // who got it
	Promised  uint64 `json:"Promised"`  // see Stable.Promised
}

// Stable is raft's stable store with three additions on which leases rest.
//
// The vote is one value. raft stores a vote by two writes, its term and its
// candidate; after a crash between them the node could give its vote again
// without looking at the candidate's log (raft persistVote). Stable keeps the
// term in memory until the candidate comes and then writes both.
//
// Promised is the highest term this node ever took part in. It is raised before
// anything is written and loaded at start, so that there is no moment at which
// the node has answered a vote while a confirm round still reads an older
// promise (docs/DESIGN.md, confirm round).
//
// A term that cannot be stored is no error. raft panics on one, in the service
// that embeds the node; also after Close, when a disk wakes that had hung. It is
// safe to go on because the disk is dead from then on (ErrDisk): this run gives no
// vote and accepts no entry any more. So all that the next run may have forgotten
// is a term in which the node did nothing that others count on. Raft needs a term
// to be kept for the sake of the vote and of the entries in it. A confirm round
// needs this: whoever votes for a later leader has promised its term ever since.
// That vote is on disk, with the promise.
type Stable struct {
	write func(Records) error

	promised atomic.Uint64

	mu       sync.Mutex
	kept     ballot // what is on disk
	voteTerm uint64 // term of a vote whose candidate has not come yet; 0 for none
}

// newStable returns the store of the ballot in records.
func newStable(records Records, write func(Records) error) (*Stable, error) {
	s := &Stable{write: write}
	if b := records[raftKey]; b != nil {
		if err := json.Unmarshal(b, &s.kept); err != nil {
			return nil, fmt.Errorf("stored vote: %w", err)
		}
	}
	s.promised.Store(max(s.kept.Term, s.kept.VoteTerm, s.kept.Promised))
	return s, nil
}

// Promised returns the highest term this node ever adopted or voted in. It
// never falls, also across restarts as far as it was written. Safe for concurrent
// use, never blocks.
func (s *Stable) Promised() uint64 { return s.promised.Load() }

func (s *Stable) raise(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.promised.Store(max(s.promised.Load(), term))
}

// change stores what f makes of the ballot. raft writes from one goroutine.
func (s *Stable) change(f func(*ballot)) error {
	s.mu.Lock()
	b := s.kept
	s.mu.Unlock()
	f(&b)
	b.Promised = s.Promised()
	record, err := json.Marshal(b)
	if err != nil {
		return err
	}
	if err := s.write(Records{raftKey: record}); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = b
	return nil
}

// SetUint64 implements raft.StableStore.
func (s *Stable) SetUint64(key []byte, val uint64) error {
	switch string(key) {
	case keyCurrentTerm:
		s.raise(val)
		_ = s.change(func(b *ballot) { b.Term = val }) // see Stable
		return nil
	case keyLastVoteTerm:
		s.raise(val)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.voteTerm = val
		return nil
	}
	return unknown(key)
}

// Set implements raft.StableStore.
func (s *Stable) Set(key, val []byte) error {
	if string(key) != keyLastVoteCand {
		return unknown(key)
	}
	s.mu.Lock()
	term := s.voteTerm
	s.voteTerm = 0
	s.mu.Unlock()
	if term == 0 {
		return fmt.Errorf("store vote for %q: its term was not stored first", val)
	}
	return s.change(func(b *ballot) { b.VoteTerm, b.Candidate = term, val })
}

// GetUint64 implements raft.StableStore.
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch string(key) {
	case keyCurrentTerm:
		return s.kept.Term, nil
	case keyLastVoteTerm:
		return s.kept.VoteTerm, nil
	}
	return 0, unknown(key)
}

// Get implements raft.StableStore.
func (s *Stable) Get(key []byte) ([]byte, error) {
	if string(key) != keyLastVoteCand {
		return nil, unknown(key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept.Candidate, nil
}

func unknown(key []byte) error { return fmt.Errorf("unknown stable store key %q", key) }
