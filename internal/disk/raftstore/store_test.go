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

func TestStore_KeepsIdentityAndIncrementsIncarnation(t *testing.T) {
	dir := Directory(filepath.Join(t.TempDir(), "not", "made", "yet"))
	var first Identity
	for start := range uint64(4) {
		s := mustOpen(t, dir, Options{})
		id := s.Identity()
		if start == 0 {
			first = id
			id.Cluster, id.Founders, id.Servers = "c", []string{id.ServerID}, map[string]Server{"d2": {Address: "a:1"}}
			must(t, s.SetIdentity(id))
			id.Founders[0] = "changed by the caller"
			s.Identity().Founders[0] = "changed by a reader"
			if got := s.Identity().Founders[0]; got != first.ServerID {
				t.Errorf("founder: got %q, want %q: callers must get copies", got, first.ServerID)
			}
		} else if id.Cluster != "c" || id.Founders[0] != first.ServerID || id.Servers["d2"].Address != "a:1" {
			t.Errorf("identity: got %+v, want what was stored", id)
		}
		if id.Node != "n1" || id.ServerID != first.ServerID || len(id.ServerID) != 16 || id.Incarnation != start+1 {
			t.Errorf("identity: got %+v, want disk %q in incarnation %d", id, first.ServerID, start+1)
		}
		must(t, s.SetIdentity(s.Identity()))
		mustClose(t, s)
	}
	other := mustOpen(t, Directory(t.TempDir()), Options{}).Identity()
	if other.ServerID == first.ServerID || other.Session() == first.Session() {
		t.Errorf("two directories: got disk %q and session %q twice, want different ones", other.ServerID, other.Session())
	}
}

// A refused disk is left unchanged.
func TestStore_RefusedDisks(t *testing.T) {
	for name, c := range map[string]struct {
		change Records
		says   []string
	}{
		"of a newer format":       {Records{identityKey: []byte(`{"Format":5,"Node":"n1"}`)}, []string{"unsupported format 5", "reads formats 3 to 4", "run the version"}},
		"without identity":        {Records{identityKey: nil}, []string{"identity"}},
		"malformed vote":          {Records{voteKey: []byte("{")}, []string{"vote", "with an empty directory"}},
		"log has a gap":           {Records{entryKey(2): nil}, []string{"log entry 2", "with an empty directory"}},
		"entry is truncated":      {Records{entryKey(3): []byte("short")}, []string{"log entry 3", "with an empty directory"}},
		"malformed snapshot list": {Records{snapshotsKey: []byte("{")}, []string{"snapshots", "with an empty directory"}},
	} {
		t.Run(name, func(t *testing.T) {
			disk := &memoryDisk{}
			s := mustOpen(t, disk, Options{})
			must(t, s.Logs.StoreLogs(entries(1, 3)), s.Close(), disk.Write(c.change))
			before := maps.Clone(disk.records)
			checkOpenFails(t, disk, c.says...)
			if !maps.EqualFunc(before, disk.records, slices.Equal[[]byte]) {
				t.Errorf("the refused disk was changed")
			}
		})
	}
}

// After ResetOnStart, the next start finds an empty disk with a new server ID.
func TestStore_ResetOnStart(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{})
	id, old := s.Identity(), s.Identity().ServerID
	id.ResetOnStart = true
	must(t, s.Logs.StoreLogs(entries(1, 3)), s.Stable.SetUint64([]byte("CurrentTerm"), 7), s.SetIdentity(id), s.Close())
	s = mustOpen(t, disk, Options{})
	defer s.Close()
	has, err := s.HasState()
	if id := s.Identity(); err != nil || has || id.ServerID == old || id.ResetOnStart || s.Stable.Promised() != 0 {
		t.Errorf("after server %s was reset: %+v, has state: %t, %v", old, id, has, err)
	}
}

func TestStore_HasStateOnceRaftHasRun(t *testing.T) {
	s := mustOpen(t, &memoryDisk{}, Options{})
	if has, err := s.HasState(); has || err != nil {
		t.Errorf("new disk: got %v, %v, want false", has, err)
	}
	must(t, s.Stable.SetUint64([]byte(keyCurrentTerm), 1))
	if has, err := s.HasState(); !has || err != nil {
		t.Errorf("after a term: got %v, %v, want true", has, err)
	}
}

// hangingDisk is a disk whose Open and Close block until their channels are closed.
type hangingDisk struct {
	*memoryDisk
	openGate, closeGate chan struct{}
	closeCount          int
}

func (h *hangingDisk) Open(fresh Records) (Volume, Records, error) {
	<-h.openGate
	_, r, err := h.memoryDisk.Open(fresh)
	return h, r, err
}

func (h *hangingDisk) Close() error {
	<-h.closeGate
	h.closeCount++
	return nil
}

func closedChan() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

func TestStore_OpenGivesUpOnADiskThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &hangingDisk{memoryDisk: &memoryDisk{}, openGate: make(chan struct{}), closeGate: closedChan()}
		begin := time.Now()
		_, err := Open(disk, Options{Node: "n1", WriteTimeout: time.Second})
		if !errors.Is(err, ErrDisk) || time.Since(begin) != openTimeoutFactor*time.Second {
			t.Errorf("got %v after %v, want %v after %v", err, time.Since(begin), ErrDisk, openTimeoutFactor*time.Second)
		}
		close(disk.openGate)
		synctest.Wait()
		if disk.closeCount != 1 || len(disk.writeLog) > 0 {
			t.Errorf("after the disk recovered: closed %d times and wrote %q, want once and nothing", disk.closeCount, disk.writeLog)
		}
	})
}

func TestStore_CloseGivesUpOnADiskThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &hangingDisk{memoryDisk: &memoryDisk{}, openGate: closedChan(), closeGate: make(chan struct{})}
		s := mustOpen(t, disk, Options{WriteTimeout: time.Second})
		begin := time.Now()
		if err := s.Close(); !errors.Is(err, ErrDisk) || time.Since(begin) != time.Second {
			t.Errorf("got %v after %v, want %v after 1s", err, time.Since(begin), ErrDisk)
		}
		close(disk.closeGate)
	})
}

func TestStore_SetIdentityReportsWriteError(t *testing.T) {
	disk := &memoryDisk{}
	s := mustOpen(t, disk, Options{})
	disk.beforeWrite = func(string) error { return errIO }
	if err := s.SetIdentity(Identity{Node: "n1"}); !errors.Is(err, ErrDisk) || !errors.Is(err, errIO) {
		t.Errorf("got %v, want %v and %v", err, ErrDisk, errIO)
	}
}
