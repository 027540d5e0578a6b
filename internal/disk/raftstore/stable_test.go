package raftstore

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// voteFor stores a vote as raft does.
func voteFor(s raft.StableStore, term uint64, candidate string) error {
	if err := s.SetUint64([]byte(keyLastVoteTerm), term); err != nil {
		return err
	}
	return s.Set([]byte(keyLastVoteCand), []byte(candidate))
}

// checkVote checks the vote as raft reads it.
func checkVote(t testing.TB, s raft.StableStore, term uint64, candidate string) {
	t.Helper()
	got, err := s.GetUint64([]byte(keyLastVoteTerm))
	cand, err2 := s.Get([]byte(keyLastVoteCand))
	if err != nil || err2 != nil || got != term || string(cand) != candidate {
		t.Errorf("vote: got term %d for %q (%v, %v), want term %d for %q", got, cand, err, err2, term, candidate)
	}
}

func TestStable_VoteIsReadBackAfterReopen(t *testing.T) {
	dir := Directory(t.TempDir())
	s := mustOpen(t, dir, Options{})
	checkVote(t, s.Stable, 0, "")
	must(t, voteFor(s.Stable, 1, "b"))
	checkVote(t, s.Stable, 1, "b")
	must(t, voteFor(s.Stable, 2, "c"))
	mustClose(t, s)
	checkVote(t, mustOpen(t, dir, Options{}).Stable, 2, "c")
}

// raft stores a vote in two calls. A crash between them leaves the earlier vote intact, never the new term with the old
// candidate (raft persistVote).
func TestStable_CrashBetweenTheTwoWritesLeavesTheEarlierVote(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{})
	must(t, voteFor(s.Stable, 3, "b"), s.Stable.SetUint64([]byte(keyLastVoteTerm), 4))
	checkVote(t, s.Stable, 3, "b")
	checkVote(t, mustOpen(t, disk, Options{}).Stable, 3, "b")
}

// A quorum check must not read an older promise once a vote may have been granted, so the promise is raised before the
// write.
func TestStable_PromiseIsRaisedBeforeTheWrite(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{})
	var seen []uint64
	disk.beforeWrite = func(string) error {
		seen = append(seen, s.Stable.Promised())
		return nil
	}
	must(t, s.Stable.SetUint64([]byte(keyCurrentTerm), 5), voteFor(s.Stable, 6, "b"))
	if len(seen) != 2 || seen[0] != 5 || seen[1] != 6 {
		t.Errorf("promised at the writes: got %v, want [5 6]", seen)
	}
	if err := s.Stable.SetUint64([]byte(keyLastVoteTerm), 8); err != nil || s.Stable.Promised() != 8 {
		t.Errorf("after the vote's term: got %v and promised %d, want 8", err, s.Stable.Promised())
	}
}

// The promise holds even if raft's term goes backwards (upstream issue 695).
func TestStable_PromiseNeverDecreases(t *testing.T) {
	term := func(n uint64) func(raft.StableStore) error {
		return func(s raft.StableStore) error { return s.SetUint64([]byte(keyCurrentTerm), n) }
	}
	vote := func(n uint64) func(raft.StableStore) error {
		return func(s raft.StableStore) error { return voteFor(s, n, "b") }
	}
	for name, c := range map[string][2]func(raft.StableStore) error{
		"term, term": {term(9), term(4)},
		"term, vote": {term(9), vote(4)},
		"vote, term": {vote(9), term(4)},
		"vote, vote": {vote(9), vote(4)},
	} {
		t.Run(name, func(t *testing.T) {
			disk := &memoryDisk{}
			s := mustOpen(t, disk, Options{})
			must(t, c[0](s.Stable), c[1](s.Stable))
			if got := s.Stable.Promised(); got != 9 {
				t.Errorf("promised: got %d, want 9", got)
			}
			if got := mustOpen(t, disk, Options{}).Stable.Promised(); got != 9 {
				t.Errorf("promised after reopen: got %d, want 9", got)
			}
		})
	}
}

// raft would panic if storing a term returned an error. The store hides that error and fails the following vote and all
// other writes instead, so forgetting the term is harmless.
func TestStable_FailedTermWriteFailsLaterWrites(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{})
	must(t, voteFor(s.Stable, 3, "b"))
	disk.beforeWrite = func(string) error { return errIO }
	if err := s.Stable.SetUint64([]byte(keyCurrentTerm), 4); err != nil || s.Stable.Promised() != 4 {
		t.Errorf("term: got %v and promised %d, want nil and 4", err, s.Stable.Promised())
	}
	disk.beforeWrite = nil // the disk recovers, but the store no longer trusts it
	if err := voteFor(s.Stable, 4, "c"); !errors.Is(err, ErrDisk) || !errors.Is(err, errIO) {
		t.Errorf("vote: got %v, want %v because of %v", err, ErrDisk, errIO)
	}
	if err := s.Logs.StoreLog(entry(1)); !errors.Is(err, ErrDisk) {
		t.Errorf("append: got %v, want %v", err, ErrDisk)
	}
	checkVote(t, mustOpen(t, disk, Options{}).Stable, 3, "b")
}

func TestStable_OtherValuesAreRefused(t *testing.T) {
	s := mustOpen(t, &memoryDisk{}, Options{}).Stable
	_, err := s.Get([]byte("k"))
	_, err2 := s.GetUint64([]byte("k"))
	for _, err := range []error{err, err2, s.Set([]byte("k"), nil), s.SetUint64([]byte("k"), 1), s.Set([]byte(keyLastVoteCand), []byte("b"))} {
		if err == nil {
			t.Error("a key that raft does not have, or a vote without its term: got nil, want an error")
		}
	}
}
