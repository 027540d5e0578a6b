package raftstore

import (
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
)

// The keys that hashicorp/raft uses in its stable store (raft.go). All three values are stored in one record, under
// voteKey.
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
	voteKey         = "raft"
)

// voteState holds the term and the vote. It is one record, so that a crash leaves either the old or the new value of
// all fields.
type voteState struct {
	Term      uint64 `json:"Term"`      // raft's current term
	VoteTerm  uint64 `json:"VoteTerm"`  // term of the last vote
	Candidate []byte `json:"Candidate"` // the server that received that vote
	Promised  uint64 `json:"Promised"`  // see Stable.Promised
}

// Stable is raft's stable store, with three additions that leases depend on.
//
// The vote is atomic. raft writes a vote's term and candidate separately, and after a crash between the two the node
// could repeat its vote without checking the candidate's log (raft persistVote). Stable keeps the term in memory until
// the candidate arrives, and then writes both.
//
// Promised is the highest term in which this node has taken part. It is raised before anything is written and is loaded
// at startup, so a quorum check never reads an older promise after the node has answered a vote request
// (spec/protocol.md, "The quorum check").
//
// A failure to store a term is not reported to raft, because raft would panic and crash the service that embeds the
// node. That could even happen after Close, if a hung disk recovers. Continuing is safe, because all later writes fail
// with ErrDisk, so this process grants no vote and accepts no entry. The next process can therefore have forgotten only
// a term in which the node did nothing that others rely on. Raft needs a stored term only to protect the vote and the
// entries of that term. A quorum check relies on a node keeping its promise after it has voted for a later leader, and
// the vote and the promise are stored in the same write.
type Stable struct {
	write func(Records) error

	promised atomic.Uint64

	mu              sync.Mutex
	stored          voteState // the value on disk
	pendingVoteTerm uint64    // term of a vote whose candidate has not arrived yet; 0 for none
}

// newStable loads the vote from records.
func newStable(records Records, write func(Records) error) (*Stable, error) {
	s := &Stable{write: write}
	if b := records[voteKey]; b != nil {
		if err := json.Unmarshal(b, &s.stored); err != nil {
			return nil, fmt.Errorf("stored vote: %w", err)
		}
	}
	s.promised.Store(max(s.stored.Term, s.stored.VoteTerm, s.stored.Promised))
	return s, nil
}

// Promised returns the highest term that this node has adopted or voted in. It never decreases, and a value that was
// written survives a restart. It is safe for concurrent use and never blocks.
func (s *Stable) Promised() uint64 { return s.promised.Load() }

// replace sets the state in memory to v, which the caller has stored for a new server.
func (s *Stable) replace(v voteState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stored, s.pendingVoteTerm = v, 0
	s.promised.Store(v.Promised)
}

func (s *Stable) raisePromised(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.promised.Store(max(s.promised.Load(), term))
}

// update applies f to the vote state and stores the result. raft calls it from only one goroutine.
func (s *Stable) update(f func(*voteState)) error {
	s.mu.Lock()
	b := s.stored
	s.mu.Unlock()
	f(&b)
	b.Promised = s.Promised()
	record, err := json.Marshal(b)
	if err != nil {
		return err
	}
	if err := s.write(Records{voteKey: record}); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stored = b
	return nil
}

// SetUint64 implements raft.StableStore.
func (s *Stable) SetUint64(key []byte, val uint64) error {
	switch string(key) {
	case keyCurrentTerm:
		s.raisePromised(val)
		_ = s.update(func(b *voteState) { b.Term = val }) // the comment of Stable explains why the error is ignored
		return nil
	case keyLastVoteTerm:
		s.raisePromised(val)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pendingVoteTerm = val
		return nil
	}
	return unknownKeyError(key)
}

// Set implements raft.StableStore.
func (s *Stable) Set(key, val []byte) error {
	if string(key) != keyLastVoteCand {
		return unknownKeyError(key)
	}
	s.mu.Lock()
	term := s.pendingVoteTerm
	s.pendingVoteTerm = 0
	s.mu.Unlock()
	if term == 0 {
		return fmt.Errorf("store vote for %q: its term was not stored first", val)
	}
	return s.update(func(b *voteState) { b.VoteTerm, b.Candidate = term, val })
}

// GetUint64 implements raft.StableStore.
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch string(key) {
	case keyCurrentTerm:
		return s.stored.Term, nil
	case keyLastVoteTerm:
		return s.stored.VoteTerm, nil
	}
	return 0, unknownKeyError(key)
}

// Get implements raft.StableStore.
func (s *Stable) Get(key []byte) ([]byte, error) {
	if string(key) != keyLastVoteCand {
		return nil, unknownKeyError(key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stored.Candidate, nil
}

func unknownKeyError(key []byte) error { return fmt.Errorf("unknown stable store key %q", key) }
