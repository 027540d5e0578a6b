package raftstore

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

var flipCount = flag.Int("flips", 100, "how many single bits of a data directory are damaged in turn")

// populatedDir creates a directory with a log, a vote and two snapshots, and returns the paths of its files. Its table
// has pages of all kinds, and its journal has frames.
func populatedDir(t testing.TB) (dir string, files []string) {
	t.Helper()
	dir = t.TempDir()
	s := mustOpen(t, Directory(dir), Options{})
	for i := uint64(1); i < 600; i += 30 {
		must(t, s.Logs.StoreLogs(entries(i, i+29)))
	}
	mustClose(t, s)
	s = mustOpen(t, Directory(dir), Options{}) // moves the journal's content to the table
	must(t, s.Logs.DeleteRange(590, 600), s.Logs.StoreLogs(entries(590, 599)), voteFor(s.Stable, 4, "n2"))
	takeSnapshot(t, s, 200, strings.Repeat("older ", 1000))
	takeSnapshot(t, s, 500, strings.Repeat("newer ", 1000))
	must(t, s.Logs.DeleteRange(1, 150))
	for range seed.Rand(t).IntN(2) { // so that either meta page can be the newest
		must(t, s.Stable.SetUint64([]byte(keyCurrentTerm), 4))
	}
	must(t, s.Stable.SetUint64([]byte(keyCurrentTerm), 5))
	mustClose(t, s)
	files, err := filepath.Glob(filepath.Join(dir, snapshotDir, "*"))
	must(t, err)
	return dir, append([]string{filepath.Join(dir, dbFile), filepath.Join(dir, journalFile)}, files...)
}

// checkPopulated checks that s has everything that populatedDir wrote.
func checkPopulated(t testing.TB, s *Store) {
	t.Helper()
	checkLogRange(t, s.Logs, 151, 599)
	for i := uint64(151); i < 600; i++ {
		var e raft.Log
		if err := s.Logs.GetLog(i, &e); err != nil || e.Term != 1 || string(e.Data) != "x" {
			t.Fatalf("entry %d: got %+v, %v", i, e, err)
		}
	}
	checkVote(t, s.Stable, 4, "n2")
	if s.Stable.Promised() != 5 || s.Identity().Node != "n1" {
		t.Errorf("promised %d, identity %+v", s.Stable.Promised(), s.Identity())
	}
	index, state := newestSnapshot(t, s)
	if (index == 500 && state != strings.Repeat("newer ", 1000)) || (index == 200 && state != strings.Repeat("older ", 1000)) || index == 0 {
		t.Errorf("snapshot at %d: got %.20s", index, state)
	}
}

// G5: a flipped bit anywhere either has no effect or is refused with an error that names the next step.
func TestOpen_OneFlippedBit(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	dir, files := populatedDir(t)
	r := seed.Rand(t)
	contents, total := map[string][]byte{}, 0
	for _, file := range files {
		b, err := os.ReadFile(file)
		must(t, err)
		contents[file] = b
		total += len(b)
	}
	harmless := 0
	for range *flipCount {
		bit := r.IntN(total * 8)
		if r.IntN(2) == 0 { // half of the flips hit the start of a page, which has the header and the offsets
			bit = bit/(4096*8)*(4096*8) + r.IntN(100*8)
		}
		where := ""
		for _, file := range files {
			b := bytes.Clone(contents[file])
			if bit >= 0 && bit < len(b)*8 {
				b[bit/8] ^= 1 << (bit % 8)
				where = file
				t.Logf("bit %d of %s", bit, filepath.Base(file))
			}
			bit -= len(b) * 8
			must(t, os.WriteFile(file, b, 0o600))
		}
		s, err := Open(Directory(dir), Options{Node: "n1"})
		if err != nil {
			if !strings.Contains(err.Error(), filepath.Base(where)) || !strings.Contains(err.Error(), "with an empty directory") {
				t.Errorf("refused with %v", err)
			}
			continue
		}
		harmless++
		checkPopulated(t, s)
		must(t, s.Logs.StoreLogs(entries(600, 700)), s.Logs.DeleteRange(600, 700), s.Close())
		s = mustOpen(t, Directory(dir), Options{}) // the directory can be reopened after those writes
		checkPopulated(t, s)
		mustClose(t, s)
		if t.Failed() {
			return
		}
	}
	t.Logf("%d of %d were harmless", harmless, *flipCount)
}
