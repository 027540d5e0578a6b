package boltstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/testkit/seed"
)

var flipCount = flag.Int("flips", 200, "number of single-bit errors to try")

// crashingStore simulates a crash: one call fails, before or after it takes effect, and all later calls fail too.
type crashingStore struct {
	raftstore.BoltStore
	stepsLeft *int
}

func (c crashingStore) callOrCrash(call func() error) error {
	*c.stepsLeft--
	if *c.stepsLeft >= 0 {
		if err := call(); err != nil {
			return err
		}
	}
	*c.stepsLeft--
	if *c.stepsLeft < 0 {
		return errors.New("crash")
	}
	return nil
}

func (c crashingStore) Set(key, value []byte) error {
	return c.callOrCrash(func() error { return c.BoltStore.Set(key, value) })
}

func (c crashingStore) StoreLogs(e []*raft.Log) error {
	return c.callOrCrash(func() error { return c.BoltStore.StoreLogs(e) })
}

func (c crashingStore) DeleteRange(from, to uint64) error {
	return c.callOrCrash(func() error { return c.BoltStore.DeleteRange(from, to) })
}

// A crash just before or after any raft-boltdb call leaves each write either complete or absent. This includes the
// calls that convert the directory. The next start may use either log store.
func TestStore_CrashAtEachCall(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: opens about 200 directories")
	}
	s, err := openStore(t.TempDir(), journal)
	must(t, err)
	var after [][]string // the contents after each step
	for _, step := range raftWrites {
		must(t, step(s))
		after = append(after, readableContents(s))
	}
	must(t, s.Close())
	for crashAt, done := 0, 0; done < len(raftWrites); crashAt++ {
		for _, next := range []raftlease.LogStore{New(), journal} {
			dir, left := t.TempDir(), crashAt
			s, err := openStore(dir, journal)
			must(t, err, raftWrites[0](s), s.Close())
			done = 1
			s, err = openStore(dir, raftstore.Bolt(func(path string) (raftstore.BoltStore, error) {
				inner, err := open(path)
				return crashingStore{inner, &left}, err
			}))
			if err == nil {
				for done < len(raftWrites) && raftWrites[done](s) == nil {
					done++
				}
				must(t, s.Close())
			}
			for range 2 {
				s, err = openStore(dir, next)
				must(t, err)
				if got := readableContents(s); !slices.Equal(got, after[done-1]) && !slices.Equal(got, after[min(done, len(raftWrites)-1)]) {
					t.Errorf("crash %d, in step %d, then %v: got %d lines, the last %q", crashAt, done, next, len(got), got[len(got)-1])
				}
				must(t, s.Close())
			}
		}
	}
}

// populatedDir creates a directory that uses raft-boltdb. It returns the path, the result of readableContents, and the
// bytes of the raft-boltdb file.
func populatedDir(t *testing.T) (dir string, want []string, file []byte) {
	t.Helper()
	dir = t.TempDir()
	s, err := openStore(dir, New())
	must(t, err)
	for _, step := range raftWrites {
		must(t, step(s))
	}
	for i := uint64(251); i < 260; i++ { // leaves outdated versions of the last page
		must(t, s.Logs.StoreLogs(makeEntries(i, i, 3, 40)))
	}
	want = readableContents(s)
	must(t, s.Close())
	file, err = os.ReadFile(filepath.Join(dir, boltFile))
	must(t, err)
	return dir, want, file
}

// isRefusedElseIntact writes file as the raft-boltdb file of dir, and reports whether Open refuses the directory. If
// Open accepts it, the store's contents must equal want.
func isRefusedElseIntact(t *testing.T, dir string, file []byte, want []string) bool {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, boltFile), file, 0o600))
	s, err := openStore(dir, New())
	if err != nil {
		if !errors.Is(err, raftlease.ErrDisk) || !strings.Contains(err.Error(), boltFile) || !strings.Contains(err.Error(), "empty directory") {
			t.Errorf("got %v, want ErrDisk with the file's name and the next step", err)
		}
		return true
	}
	if got := readableContents(s); !slices.Equal(got, want) {
		t.Errorf("a damaged file was opened with other contents: %d lines, want %d", len(got), len(want))
	}
	must(t, s.Close())
	return false
}

// A conversion to the journal may crash before it removes the raft-boltdb file. Open must ignore that stale file.
func TestOpen_IgnoresALeftoverFile(t *testing.T) {
	dir, _, stale := populatedDir(t)
	s, err := openStore(dir, journal)
	must(t, err, s.Logs.StoreLogs(makeEntries(260, 270, 4, 1)))
	want := readableContents(s)
	must(t, s.Close())
	if isRefusedElseIntact(t, dir, stale, want) {
		t.Error("a leftover file was refused")
	}
	if !isRefusedElseIntact(t, dir, stale, want) {
		t.Error("the file of an earlier conversion was accepted")
	}
}

func TestOpen_OneFlippedBit(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: opens a directory for each bit")
	}
	dir, want, file := populatedDir(t)
	r, refused := seed.Rand(t), 0
	for range *flipCount {
		damaged, bit := bytes.Clone(file), r.IntN(len(bytes.TrimRight(file, "\x00"))*8)
		if r.IntN(2) == 0 { // half of the flips hit the start of a page, which has the header and the offsets
			bit = bit/(4096*8)*(4096*8) + r.IntN(100*8)
		}
		damaged[bit/8] ^= 1 << (bit % 8)
		if isRefusedElseIntact(t, dir, damaged, want) {
			refused++
		}
	}
	t.Logf("%d of %d flips were refused, the others had no effect", refused, *flipCount)
}

// Damage to the page structure can hide the newest entries while every checksum still matches.
func TestOpen_LostTailIsRefused(t *testing.T) {
	dir, want, file := populatedDir(t)
	db, err := bbolt.Open(filepath.Join(dir, boltFile), 0o600, &bbolt.Options{ReadOnly: true})
	must(t, err)
	size, root := db.Info().PageSize, 0
	must(t, db.View(func(tx *bbolt.Tx) error {
		root = int(tx.Bucket([]byte("logs")).Root())
		return nil
	}), db.Close())
	// A page starts with its number (8 bytes), kind (2) and element count (2). Elements have 16 bytes,
	// from offset 16 on; the second half of a branch element is a page number.
	order := binary.NativeEndian
	pointer := root*size + 16*int(order.Uint16(file[root*size+10:])) + 8
	lastLeaf := int(order.Uint64(file[pointer:]))

	damaged := bytes.Clone(file)
	damaged[lastLeaf*size+10]--
	if !isRefusedElseIntact(t, dir, damaged, want) {
		t.Error("a smaller element count was accepted")
	}
	for page := range len(file) / size {
		order.PutUint64(file[pointer:], uint64(page))
		if page != lastLeaf && !isRefusedElseIntact(t, dir, file, want) {
			t.Errorf("page %d was accepted in place of page %d", page, lastLeaf)
		}
	}
}

func TestOpen_TruncatedOrMissingFileIsRefused(t *testing.T) {
	dir, want, file := populatedDir(t)
	for _, length := range []int{0, 100, 5000, 9000} {
		if !isRefusedElseIntact(t, dir, file[:length], want) {
			t.Errorf("a file of %d bytes was accepted", length)
		}
	}
	must(t, os.Remove(filepath.Join(dir, boltFile)))
	for _, logStore := range []raftlease.LogStore{journal, New()} {
		if _, err := openStore(dir, logStore); !errors.Is(err, raftlease.ErrDisk) {
			t.Errorf("%v without the file: got %v, want ErrDisk", logStore, err)
		}
	}
}

func TestStore_FileIsDeletedWhileOpen(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not delete an open file")
	}
	dir, failed := t.TempDir(), make(chan error, 1)
	s, err := raftstore.Open(New().In(raftstore.Directory(dir)), raftstore.Options{OnFailure: func(err error) { failed <- err }})
	must(t, err, os.Remove(filepath.Join(dir, boltFile)))
	defer s.Close()
	select {
	case err := <-failed:
		if !strings.Contains(err.Error(), boltFile) {
			t.Errorf("got %v, want the file's name", err)
		}
	case <-time.After(time.Minute):
		t.Error("the store did not notice")
	}
}
