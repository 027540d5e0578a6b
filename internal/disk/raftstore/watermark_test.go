package raftstore

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/golden"
)

const blockSize = 4096

// dirWithFrames returns a directory whose journal has entries 2 to 200, in about four blocks of each copy.
func dirWithFrames(t *testing.T) (dir string, file []byte) {
	dir = t.TempDir()
	s := mustOpen(t, Directory(dir), Options{})
	for i := uint64(1); i <= 200; i++ {
		must(t, s.Logs.StoreLog(entry(i)))
	}
	mustClose(t, s)
	file, err := os.ReadFile(filepath.Join(dir, journalFile))
	must(t, err)
	return dir, file
}

// dropWatermark makes the directory look as if a release without watermarks had written to it last.
func dropWatermark(t *testing.T, dir string, file []byte) {
	table, records, err := openTable(filepath.Join(dir, dbFile), nil)
	must(t, err)
	stale := bytes.Clone(records[watermarkKey])
	stale[15]--
	must(t, table.Write(Records{watermarkKey: stale}), table.Close())
	clear(file[watermarkOffset:journalSize])
}

// opensWithJournal writes file as the journal of dir, with the given byte ranges zeroed, and reports whether Open
// succeeds. It fails the test if Open succeeds with entries missing, or returns an error other than ErrDamaged.
func opensWithJournal(t *testing.T, dir string, file []byte, zeroed ...[2]int) bool {
	t.Helper()
	file = bytes.Clone(file)
	for _, r := range zeroed {
		clear(file[r[0]:r[1]])
	}
	must(t, os.WriteFile(filepath.Join(dir, journalFile), file, 0o600))
	s, err := Open(Directory(dir), Options{})
	if err != nil {
		if !errors.Is(err, ErrDamaged) {
			t.Errorf("zeroed %v: got %v, want %v", zeroed, err, ErrDamaged)
		}
		return false
	}
	defer mustClose(t, s)
	if _, last := s.LastEntry(); last != 200 {
		t.Errorf("zeroed %v: the store opened with %d of 200 entries", zeroed, last)
	}
	return true
}

func TestJournal_LostFramesAreNeverATornWrite(t *testing.T) {
	dir, file := dirWithFrames(t)
	end := len(bytes.TrimRight(file[:watermarkOffset], "\x00"))
	for _, at := range []int{8, 100, blockSize, 2 * blockSize, end / blockSize * blockSize, end - 1} {
		for _, zeroed := range [][][2]int{
			{{at, 2 * journalSize}},
			{{at, journalSize}, {journalSize + at, 2 * journalSize}},
			{{at, at + blockSize}, {journalSize + at, journalSize + at + blockSize}},
		} {
			if opensWithJournal(t, dir, file, zeroed...) {
				t.Errorf("zeroed %v: not refused", zeroed)
			}
		}
		for _, oneCopy := range [][2]int{{0, at}, {at, watermarkOffset}, {journalSize, journalSize + at}, {journalSize + at, 2 * journalSize}} {
			if !opensWithJournal(t, dir, file, oneCopy) {
				t.Errorf("zeroed %v: the other copy was not read", oneCopy)
			}
		}
	}
}

func TestJournal_UpgradesReleaseWithoutWatermarks(t *testing.T) {
	dir, file := dirWithFrames(t)
	dropWatermark(t, dir, file)
	if opensWithJournal(t, dir, file, [2]int{blockSize, 2 * journalSize}) {
		t.Error("a zeroed end was not refused")
	}
	if opensWithJournal(t, dir, file, [2]int{blockSize, 2 * blockSize}, [2]int{journalSize + blockSize, journalSize + 2*blockSize}) {
		t.Error("a gap in both copies was not refused")
	}
	if !opensWithJournal(t, dir, file) {
		t.Fatal("the intact journal was refused")
	}
	s := mustOpen(t, Directory(dir), Options{})
	must(t, s.SetIdentity(s.Identity()), s.Close())
	upgraded, err := os.ReadFile(filepath.Join(dir, journalFile))
	must(t, err)
	if !opensWithJournal(t, dir, upgraded) || opensWithJournal(t, dir, upgraded, [2]int{watermarkOffset, journalSize}) {
		t.Error("the first write has not made the watermark mandatory")
	}
}

// A copy of a running node's directory can have files from different moments.
func TestJournal_OlderThanTheTableIsRefused(t *testing.T) {
	dir, old := dirWithFrames(t)
	for i := uint64(201); i < 205; i += 2 {
		s := mustOpen(t, Directory(dir), Options{})
		must(t, s.Logs.StoreLog(entry(i)), s.Logs.StoreLog(entry(i+1)), s.Close())
	}
	must(t, os.WriteFile(filepath.Join(dir, journalFile), old, 0o600))
	checkOpenFails(t, Directory(dir), "the file is older than raft.db")
}

func TestJournal_IsNotOverwrittenForANewTable(t *testing.T) {
	dir, file := dirWithFrames(t)
	unused := t.TempDir()
	mustClose(t, mustOpen(t, Directory(unused), Options{}))
	mustClose(t, mustOpen(t, Directory(unused), Options{})) // a first start that wrote nothing leaves a directory that opens again
	must(t, os.Rename(filepath.Join(unused, dbFile), filepath.Join(dir, dbFile)))
	checkOpenFails(t, Directory(dir), "knows of no journal")
	after, err := os.ReadFile(filepath.Join(dir, journalFile))
	if err != nil || !bytes.Equal(after, file) {
		t.Errorf("the journal has changed (%v)", err)
	}
}

func TestGolden_Watermark(t *testing.T) {
	j := journal{id: [8]byte{1, 2, 3, 4, 5, 6, 7, 8}, nextFrame: 9, watermark: 9, flushedWatermark: 8}
	position, err := j.positionRecords()
	must(t, err)
	golden.JSON(t, "watermark.json", map[string]string{
		watermarkKey: hex.EncodeToString(position[watermarkKey]), strconv.Itoa(watermarkOffset): hex.EncodeToString(j.encodeWatermark(9)),
	})
}
