package raftstore

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestStore_IdentityIsKeptAndTheIncarnationRises(t *testing.T) {
	dir := Directory(filepath.Join(t.TempDir(), "not", "made", "yet"))
	var first Identity
	for start := range uint64(4) {
		s := mustOpen(t, dir, Options{})
		id := s.Identity()
		if start == 0 {
			first = id
			id.Cluster, id.Founders, id.Servers = "c", []string{id.Disk}, map[string]Server{"d2": {Address: "a:1"}}
			must(t, s.SetIdentity(id))
			id.Founders[0] = "changed by the caller"
			s.Identity().Founders[0] = "changed by a reader"
			if got := s.Identity().Founders[0]; got != first.Disk {
				t.Errorf("founder: got %q, want %q: nobody changes what is stored", got, first.Disk)
			}
		} else if id.Cluster != "c" || id.Founders[0] != first.Disk || id.Servers["d2"].Address != "a:1" {
			t.Errorf("identity: got %+v, want what was stored", id)
		}
		if id.Node != "n1" || id.Disk != first.Disk || len(id.Disk) != 16 || id.Incarnation != start+1 {
			t.Errorf("identity: got %+v, want disk %q in incarnation %d", id, first.Disk, start+1)
		}
		must(t, s.SetIdentity(s.Identity()))
		mustClose(t, s)
	}
	other := mustOpen(t, Directory(t.TempDir()), Options{}).Identity()
	if other.Disk == first.Disk || other.Session() == first.Session() {
		t.Errorf("two directories: got disk %q and session %q twice, want different ones", other.Disk, other.Session())
	}
}

// A disk that is refused is left as it was.
func TestStore_RefusedDisks(t *testing.T) {
	for name, c := range map[string]struct {
		change Records
		says   []string
	}{
		"of a newer format": {Records{identityKey: []byte(`{"Format":5,"Node":"n1"}`)}, []string{"unsupported format 5", "reads formats 3 to 4", "run the version"}},
		"without identity":  {Records{identityKey: nil}, []string{"identity"}},
		"vote is no vote":   {Records{raftKey: []byte("{")}, []string{"vote", "with an empty directory"}},
		"log has a gap":     {Records{keyOf(2): nil}, []string{"log entry 2", "with an empty directory"}},
		"entry is cut off":  {Records{keyOf(3): []byte("short")}, []string{"log entry 3", "with an empty directory"}},
		"no snapshots":      {Records{snapshotsKey: []byte("{")}, []string{"snapshots", "with an empty directory"}},
	} {
		t.Run(name, func(t *testing.T) {
			disk := &memory{}
			s := mustOpen(t, disk, Options{})
			must(t, s.Logs.StoreLogs(entries(1, 3)), s.Close(), disk.Write(c.change))
			before := maps.Clone(disk.records)
			refused(t, disk, c.says...)
			if !maps.EqualFunc(before, disk.records, slices.Equal[[]byte]) {
				t.Errorf("the refused disk was changed")
			}
		})
	}
}

// A disk that was given up is an empty one of another server, at the next start.
func TestStore_GivenUp(t *testing.T) {
	disk := &memory{}
	s := mustOpen(t, disk, Options{})
	id, old := s.Identity(), s.Identity().Disk
	id.GivenUp = true
	must(t, s.Logs.StoreLogs(entries(1, 3)), s.Stable.SetUint64([]byte("CurrentTerm"), 7), s.SetIdentity(id), s.Close())
	s = mustOpen(t, disk, Options{})
	defer s.Close()
	has, err := s.HasState()
	if id := s.Identity(); err != nil || has || id.Disk == old || id.GivenUp || s.Stable.Promised() != 0 {
		t.Errorf("after the disk of %s was given up: %+v, has state: %t, %v", old, id, has, err)
	}
}

func TestStore_HasStateOnceRaftHasRun(t *testing.T) {
	s := mustOpen(t, &memory{}, Options{})
	if has, err := s.HasState(); has || err != nil {
		t.Errorf("new disk: got %v, %v, want false", has, err)
	}
	must(t, s.Stable.SetUint64([]byte(keyCurrentTerm), 1))
	if has, err := s.HasState(); !has || err != nil {
		t.Errorf("after a term: got %v, %v, want true", has, err)
	}
}

// hung is a disk that answers nothing until it wakes.
type hung struct {
	*memory
	open, close chan struct{}
	closed      int
}

func (h *hung) Open(fresh Records) (Volume, Records, error) {
	<-h.open
	_, r, err := h.memory.Open(fresh)
	return h, r, err
}

func (h *hung) Close() error {
	<-h.close
	h.closed++
	return nil
}

func awake() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

func TestStore_OpenGivesUpOnADiskThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &hung{memory: &memory{}, open: make(chan struct{}), close: awake()}
		begin := time.Now()
		_, err := Open(disk, Options{Node: "n1", WriteLimit: time.Second})
		if !errors.Is(err, ErrDisk) || time.Since(begin) != openLimit*time.Second {
			t.Errorf("got %v after %v, want %v after %v", err, time.Since(begin), ErrDisk, openLimit*time.Second)
		}
		close(disk.open)
		synctest.Wait()
		if disk.closed != 1 || len(disk.wrote) > 0 {
			t.Errorf("when it woke: closed %d times and wrote %q, want once and nothing", disk.closed, disk.wrote)
		}
	})
}

func TestStore_CloseGivesUpOnADiskThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &hung{memory: &memory{}, open: awake(), close: make(chan struct{})}
		s := mustOpen(t, disk, Options{WriteLimit: time.Second})
		begin := time.Now()
		if err := s.Close(); !errors.Is(err, ErrDisk) || time.Since(begin) != time.Second {
			t.Errorf("got %v after %v, want %v after 1s", err, time.Since(begin), ErrDisk)
		}
		close(disk.close)
	})
}

func TestStore_IdentityThatCannotBeStored(t *testing.T) {
	disk := &memory{}
	s := mustOpen(t, disk, Options{})
	disk.before = func(string) error { return errIO }
	if err := s.SetIdentity(Identity{Node: "n1"}); !errors.Is(err, ErrDisk) || !errors.Is(err, errIO) {
		t.Errorf("got %v, want %v and %v", err, ErrDisk, errIO)
	}
}
