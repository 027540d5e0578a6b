package raftstore

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func createSink(t testing.TB, s *Store, index uint64) raft.SnapshotSink {
	t.Helper()
	sink, err := s.Snapshots.Create(1, index, 1, raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "a:1"}}}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	return sink
}

func takeSnapshot(t testing.TB, s *Store, index uint64, state string) {
	t.Helper()
	sink := createSink(t, s, index)
	_, err := io.WriteString(sink, state)
	must(t, err, sink.Close())
}

// newestSnapshot reads the snapshot that raft would start from. The index is 0 if there is none.
func newestSnapshot(t testing.TB, s *Store) (index uint64, state string) {
	t.Helper()
	list, err := s.Snapshots.List()
	must(t, err)
	if len(list) == 0 {
		return 0, ""
	}
	meta, r, err := s.Snapshots.Open(list[0].ID)
	must(t, err)
	b, err := io.ReadAll(r)
	must(t, err, r.Close())
	if meta.Size != int64(len(b)) || len(meta.Configuration.Servers) != 1 {
		t.Errorf("snapshot: got %d bytes and %+v", len(b), meta)
	}
	return meta.Index, string(b)
}

func TestSnapshots_TheNewestIsReadBackAndTwoAreKept(t *testing.T) {
	dir := Directory(t.TempDir())
	s := mustOpen(t, dir, Options{})
	large := strings.Repeat("0123456789", 300_000)
	for index, state := range []string{"", "one", "", large} {
		if index > 0 {
			takeSnapshot(t, s, uint64(index), state)
			if got, read := newestSnapshot(t, s); got != uint64(index) || read != state {
				t.Errorf("snapshot %d: got %d with %d bytes", index, got, len(read))
			}
		}
	}
	late := createSink(t, s, 2) // as if started before the one at index 3
	for range 2 {
		if late.Close() == nil {
			t.Error("a snapshot that was superseded was closed as the newest")
		}
	}
	must(t, late.Cancel())
	mustClose(t, s)
	s = mustOpen(t, dir, Options{})
	if got, read := newestSnapshot(t, s); got != 3 || read != large {
		t.Errorf("after the restart: got snapshot %d with %d bytes", got, len(read))
	}
	if files, err := s.vol.Files(); len(files) != 2 || err != nil {
		t.Errorf("files: got %q (%v), want two", files, err)
	}
}

// An append that shares a slow disk with a snapshot waits for only one chunk of it.
func TestSnapshots_ChunksInterleaveWithAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perMB = 33 * time.Millisecond
		disk := &memoryDisk{}
		s := mustOpen(t, disk, Options{})
		disk.beforeWrite = func(what string) error {
			if strings.HasSuffix(what, "bytes") {
				time.Sleep(perMB)
			}
			return nil
		}
		written := make(chan error)
		go func() {
			sink := createSink(t, s, 5)
			_, err := sink.Write(make([]byte, 40<<20))
			written <- errors.Join(err, sink.Close())
		}()
		appends, longest := uint64(0), time.Duration(0)
		for over := false; !over; {
			begin := time.Now()
			appends++
			must(t, s.Logs.StoreLog(entry(appends)))
			longest = max(longest, time.Since(begin))
			select {
			case err := <-written:
				must(t, err)
				over = true
			case <-time.After(time.Millisecond):
			}
		}
		if longest > perMB || appends < 40 {
			t.Errorf("%d appends took up to %v, want at least 40 and at most %v", appends, longest, perMB)
		}
		mustClose(t, s)
	})
}

// A snapshot that does not fit or is canceled leaves no file, and the disk remains usable.
func TestSnapshots_FailedOrCanceledFileIsRemoved(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{})
	takeSnapshot(t, s, 1, "good")
	free := 3
	disk.beforeWrite = func(what string) error {
		if strings.HasSuffix(what, "bytes") {
			free--
			if free < 0 {
				return errIO
			}
		}
		return nil
	}
	sink := createSink(t, s, 2)
	if _, err := sink.Write(make([]byte, 9<<20)); !errors.Is(err, errIO) || errors.Is(err, ErrDisk) {
		t.Errorf("write: got %v, want %v and a usable disk", err, errIO)
	}
	if err := sink.Close(); !errors.Is(err, errIO) {
		t.Errorf("close: got %v, want %v", err, errIO)
	}
	disk.beforeWrite = nil
	canceled := createSink(t, s, 3)
	_, err := canceled.Write(make([]byte, 2<<20))
	must(t, err, canceled.Cancel(), s.Logs.StoreLog(entry(1)))
	if got, state := newestSnapshot(t, s); got != 1 || state != "good" || len(disk.files) != 1 {
		t.Errorf("got snapshot %d (%q) and %d files, want the good one alone", got, state, len(disk.files))
	}
}

// Case 25: a state of a newer format, from a leader that runs a newer version, does
// not replace one that this build can read.
func TestSnapshots_UnreadableStateReplacesNothing(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{CheckReadable: func(r io.Reader) error {
		if b, err := io.ReadAll(r); err != nil || !bytes.HasPrefix(b, []byte("v1")) {
			return errors.New("unknown version")
		}
		return nil
	}})
	takeSnapshot(t, s, 7, "v1 old")
	sink := createSink(t, s, 9)
	if _, err := io.WriteString(sink, "v2"); err != nil || sink.Close() == nil {
		t.Errorf("a newer state: got %v, want an error of Close", err)
	}
	if got, state := newestSnapshot(t, s); got != 7 || state != "v1 old" || len(disk.files) != 1 {
		t.Errorf("got snapshot %d (%q) and %d files, want the old one alone", got, state, len(disk.files))
	}
}

// A crash while a snapshot is being written leaves an incomplete file.
func TestSnapshots_LeftoversAreRemovedAtOpen(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{})
	takeSnapshot(t, s, 1, "good")
	_, err := createSink(t, s, 2).Write(make([]byte, 2<<20))
	must(t, err)
	s = mustOpen(t, disk, Options{})
	if got, _ := newestSnapshot(t, s); got != 1 || len(disk.files) != 1 {
		t.Errorf("got snapshot %d and %d files, want the good one alone", got, len(disk.files))
	}
}

func TestSnapshots_Damage(t *testing.T) {
	damages := map[string]func(*memoryDisk, string){
		"a flipped bit": func(m *memoryDisk, id string) { m.files[id][3] ^= 4 },
		"truncated":     func(m *memoryDisk, id string) { m.files[id] = m.files[id][:3] },
		"longer":        func(m *memoryDisk, id string) { m.files[id] = append(m.files[id], 0) },
		"missing":       func(m *memoryDisk, id string) { delete(m.files, id) },
	}
	for name, damage := range damages {
		t.Run(name+"/the log reaches back", func(t *testing.T) {
			disk := &memoryDisk{}
			s := mustOpen(t, disk, Options{})
			must(t, s.Logs.StoreLogs(entries(1, 10)))
			takeSnapshot(t, s, 4, "older")
			takeSnapshot(t, s, 8, "newer")
			must(t, s.Logs.DeleteRange(1, 3))
			damage(disk, s.snaps.newest().ID)
			s = mustOpen(t, disk, Options{})
			if got, state := newestSnapshot(t, s); got != 4 || state != "older" || len(disk.files) != 1 {
				t.Errorf("got snapshot %d (%q) of %d, want the older one alone", got, state, len(disk.files))
			}
		})
		t.Run(name+"/the log does not reach back", func(t *testing.T) {
			for _, log := range [][]*raft.Log{entries(6, 10), entries(1, 7), nil} {
				disk := &memoryDisk{}
				s := mustOpen(t, disk, Options{})
				must(t, s.Logs.StoreLogs(log))
				takeSnapshot(t, s, 4, "older")
				takeSnapshot(t, s, 8, "newer")
				id := s.snaps.newest().ID
				damage(disk, id)
				before := maps.Clone(disk.records)
				checkOpenFails(t, disk, id, "with an empty directory")
				if !slices.Equal(slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(disk.records))) {
					t.Error("the refused disk was changed")
				}
			}
		})
		// A leader may find its snapshot damaged while sending it to a member. It never sends the whole snapshot, and
		// it takes a new one.
		t.Run(name+"/on a running node", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := &memoryDisk{}
				var s *Store
				s = mustOpen(t, disk, Options{TakeSnapshot: func(uint64) { takeSnapshot(t, s, 8, "again") }})
				takeSnapshot(t, s, 4, "older")
				takeSnapshot(t, s, 8, "newer")
				id := s.snaps.newest().ID
				damage(disk, id)
				_, r, err := s.Snapshots.Open(id)
				if err == nil {
					var b []byte
					b, err = io.ReadAll(r)
					if len(b) >= len("newer") {
						t.Errorf("read all of a damaged snapshot: %q", b)
					}
				}
				if err == nil {
					t.Error("got nil, want an error")
				}
				time.Sleep(time.Second)
				if got, state := newestSnapshot(t, s); got != 8 || state != "again" {
					t.Errorf("got snapshot %d (%q), want a new one", got, state)
				}
				mustClose(t, s)
			})
		})
	}
}

// An operator deletes the snapshots. The node could continue, but without a new snapshot it could not restart.
func TestSnapshots_DeletedUnderARunningNode(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, what := range []string{"all of them", "their directory"} {
		t.Run(what, func(t *testing.T) {
			dir, taken := t.TempDir(), make(chan bool, 99)
			var s *Store
			ready := make(chan bool)
			s = mustOpen(t, Directory(dir), Options{TakeSnapshot: func(uint64) {
				<-ready
				takeSnapshot(t, s, 9, "again")
				taken <- true
			}})
			takeSnapshot(t, s, 9, "first")
			close(ready)
			must(t, os.RemoveAll(filepath.Join(dir, snapshotDir)))
			if what == "all of them" {
				must(t, os.Mkdir(filepath.Join(dir, snapshotDir), 0o700))
			}
			<-taken
			mustClose(t, s)
			if got, state := newestSnapshot(t, mustOpen(t, Directory(dir), Options{})); got != 9 || state != "again" {
				t.Errorf("after a restart: got snapshot %d (%q), want the new one", got, state)
			}
		})
	}
}

// faultyFilesDisk is a disk on which reading and removing files can be intercepted.
type faultyFilesDisk struct {
	*memoryDisk
	interceptRead func(io.Reader) (io.Reader, error)
	removeErr     error
}

func (o *faultyFilesDisk) Open(fresh Records) (Volume, Records, error) {
	_, r, err := o.memoryDisk.Open(fresh)
	return o, r, err
}

func (o *faultyFilesDisk) Read(file string) (io.ReadCloser, error) {
	f, err := o.memoryDisk.Read(file)
	if o.interceptRead == nil || err != nil {
		return f, err
	}
	r, err := o.interceptRead(f)
	return io.NopCloser(r), err
}

func (o *faultyFilesDisk) Remove(file string) error {
	return errors.Join(o.removeErr, o.memoryDisk.Remove(file))
}

// A service that runs out of file descriptors is not advised to discard its data.
func TestSnapshots_OpenErrorIsNotDamage(t *testing.T) {
	for errno, says := range map[syscall.Errno]string{syscall.EMFILE: "too many open files", syscall.EACCES: "make it writable"} {
		disk := &faultyFilesDisk{memoryDisk: &memoryDisk{}}
		s := mustOpen(t, disk, Options{})
		takeSnapshot(t, s, 1, "good")
		disk.interceptRead = func(io.Reader) (io.Reader, error) { return nil, errno }
		if _, _, err := s.Snapshots.Open(s.snaps.newest().ID); !errors.Is(err, errno) || s.snaps.newest().damaged {
			t.Errorf("on a running node: got %v, want %v and no damage", err, errno)
		}
		if _, err := Open(disk, Options{Node: "n1"}); !errors.Is(err, errno) || !strings.Contains(err.Error(), says) ||
			strings.Contains(err.Error(), "empty directory") {
			t.Errorf("start: got %v, want %v", err, errno)
		}
	}
}

func TestSnapshots_UndeletableLeftoverDoesNotBlockOpen(t *testing.T) {
	disk := &faultyFilesDisk{memoryDisk: &memoryDisk{}, removeErr: syscall.EBUSY}
	mustOpen(t, disk, Options{})
	disk.files["1-1-1700000000000"] = []byte("x")
	mustOpen(t, disk, Options{})
}

// slowReader delivers ten bytes per second.
type slowReader struct{ io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	time.Sleep(time.Second)
	return r.Reader.Read(p[:10])
}

// Reading a large state from a slow disk may take longer than the timeout of Open.
func TestSnapshots_ReadSlowlyAtOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &faultyFilesDisk{memoryDisk: &memoryDisk{}}
		s := mustOpen(t, disk, Options{})
		takeSnapshot(t, s, 1, strings.Repeat("0123456789", 200))
		mustClose(t, s)
		disk.interceptRead = func(r io.Reader) (io.Reader, error) { return slowReader{r}, nil }
		mustClose(t, mustOpen(t, disk, Options{}))
	})
}

// G5: if the log does not contain a snapshot's last entry, the log entries after that index were never committed. They
// must be gone from the disk, so that neither a restart nor a recovery finds them.
func TestSnapshots_LeaveNoFormerLeadersEntriesOnDisk(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{})
	must(t, s.Logs.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 2}, {Index: 3, Term: 2}}))
	takeSnapshot(t, s, 2, "of term 1")
	mustClose(t, s)
	if term, index := mustOpen(t, disk, Options{}).LastEntry(); term != 1 || index != 2 {
		t.Errorf("the disk ends with entry %d of term %d, want the snapshot's", index, term)
	}
}

// G8: the newest snapshot is the one with the highest index, regardless of terms and creation times. Two snapshots with
// the same index get separate files.
func TestSnapshots_NewestIsChosenByIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, &memoryDisk{}, Options{})
		high, err := s.Snapshots.Create(1, 1, 7, raft.Configuration{}, 1, nil)
		must(t, err, high.Close())
		takeSnapshot(t, s, 2, "one")
		takeSnapshot(t, s, 2, "two")
		if index, state := newestSnapshot(t, s); index != 2 || state != "two" {
			t.Errorf("got %q at %d, want the last", state, index)
		}
	})
}

// G5: an older snapshot that finishes late cannot replace a newer, damaged snapshot, because the log does not continue
// from the older one.
func TestSnapshots_SupersededDoesNotReplaceDamaged(t *testing.T) {
	s := mustOpen(t, &memoryDisk{}, Options{})
	late := createSink(t, s, 2)
	takeSnapshot(t, s, 9, "state")
	_ = s.snaps.markDamaged(s.snaps.newest(), errFileMissing)
	if err := late.Close(); err == nil || s.snaps.newest().Index != 9 {
		t.Errorf("got %v, and the newest is at %d; want an error, and 9", err, s.snaps.newest().Index)
	}
}
