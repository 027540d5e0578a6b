package raftstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

// G5: the power fails during a write, and any subset of its sectors reaches the disk. All earlier writes survive, and
// the torn one is either complete or absent.
func TestJournal_TornWriteIsAtomic(t *testing.T) {
	const sector = 512
	dir := t.TempDir()
	path := filepath.Join(dir, journalFile)
	s := mustOpen(t, Directory(dir), Options{})
	must(t, s.SetIdentity(s.Identity()), s.Logs.StoreLogs(entries(1, 30)))
	r := seed.Rand(t)
	last, survived := uint64(30), 0
	for round := range 30 {
		before, err := os.ReadFile(path)
		must(t, err, s.Logs.StoreLogs(entries(last+1, last+20)))
		after, err := os.ReadFile(path)
		must(t, err)
		mustClose(t, s)
		whole := r.IntN(4) // in a quarter of the rounds, one copy is intact
		for at := 0; at < len(after); at += sector {
			if r.IntN(2) == 0 && (whole > 0 || at < journalSize) {
				copy(after[at:at+sector], before[at:at+sector])
			}
		}
		copy(after[watermarkOffset:journalSize], before[watermarkOffset:]) // the watermark is written only after the flush
		must(t, os.WriteFile(path, after, 0o600))
		s = mustOpen(t, Directory(dir), Options{})
		end, err := s.Logs.LastIndex()
		must(t, err)
		if end != last && end != last+20 {
			t.Fatalf("round %d: the log ends with %d, want %d or %d", round, end, last, last+20)
		}
		if whole == 0 && end == last {
			t.Fatalf("round %d: the intact copy was not read", round)
		}
		if end > last {
			survived++
		}
		last = end
		checkLogRange(t, s.Logs, 1, last)
		if round%2 == 0 { // either move the journal's content to the table, or leave it for the next start
			must(t, s.SetIdentity(s.Identity()))
		} else {
			mustClose(t, s)
			s = mustOpen(t, Directory(dir), Options{})
			checkLogRange(t, s.Logs, 1, last)
			must(t, s.SetIdentity(s.Identity()))
		}
	}
	if survived < 3 || survived > 27 {
		t.Errorf("%d of 30 writes survived, so the test covers too little", survived)
	}
}

// A frame with two damaged copies is detected if later frames exist.
func TestJournal_AMissingFrameIsRefused(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, Directory(dir), Options{})
	for i := uint64(1); i < 10; i++ {
		must(t, s.Logs.StoreLog(entry(i)))
	}
	mustClose(t, s)
	path := filepath.Join(dir, journalFile)
	b, err := os.ReadFile(path)
	must(t, err)
	b[200] ^= 1
	b[journalSize+200] ^= 1
	must(t, os.WriteFile(path, b, 0o600))
	checkOpenFails(t, Directory(dir), "file journal", "with an empty directory")
}

// Any bytes that decode as changes survive a round trip.
func FuzzChanges(f *testing.F) {
	f.Add([]byte{})
	f.Add(appendChanges(nil, Records{"a": []byte("b"), "c": nil, "d": {}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		changes := Records{}
		if err := decodeChanges(changes, b); err != nil {
			return
		}
		again := Records{}
		must(t, decodeChanges(again, appendChanges(nil, changes)))
		if len(again) != len(changes) {
			t.Errorf("%d changes were read, %d of them again", len(changes), len(again))
		}
		for key, value := range changes {
			if got, ok := again[key]; !ok || string(got) != string(value) || (got == nil) != (value == nil) {
				t.Errorf("%q: got %q, want %q", key, got, value)
			}
		}
	})
}
