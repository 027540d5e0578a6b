package raftstore

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// mountTmpfs mounts a new file system of the given size and returns its path.
func mountTmpfs(t *testing.T, size string) string {
	t.Helper()
	volume := t.TempDir()
	if err := syscall.Mount("none", volume, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("no small file system here: %v", err)
	}
	t.Cleanup(func() { must(t, syscall.Unmount(volume, 0)) })
	return volume
}

// A first start on a full disk leaves nothing behind that would block the next start.
func TestDirectory_FirstStartOnFullDisk(t *testing.T) {
	volume := mountTmpfs(t, "8k")
	dir := Directory(filepath.Join(volume, "data"))
	for range 2 {
		if _, err := Open(dir, Options{Node: "n1"}); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v, want %v", err, syscall.ENOSPC)
		}
		checkOpenFails(t, dir, "free up space")
	}
	if out, err := exec.Command("mount", "-o", "remount,size=4m", volume).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s := mustOpen(t, dir, Options{})
	must(t, s.Logs.StoreLog(entry(1)), s.Close())
}

// A snapshot that does not fit on the disk is retried, and fills the disk each time. The log must remain writable
// meanwhile. Otherwise all nodes with disks of the same size would stop.
func TestSnapshots_OversizedSnapshotLeavesSpaceForLog(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	s := mustOpen(t, Directory(filepath.Join(mountTmpfs(t, "12m"), "data")), Options{})
	var snapshots sync.WaitGroup
	defer snapshots.Wait()
	// Each snapshot chunk leaves free space of its own size. The entries appended between two chunks must fit in it.
	const entriesPerStep = 6
	turns := make(chan struct{}, entriesPerStep)
	snapshots.Go(func() {
		defer close(turns)
		for i := range 50 {
			sink := createSink(t, s, uint64(i+1))
			var err error
			for step := 0; err == nil && step <= 12; step++ {
				for len(turns) < cap(turns) {
					turns <- struct{}{}
				}
				_, err = sink.Write(make([]byte, snapshotChunkSize))
			}
			err = errors.Join(err, sink.Close())
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("snapshot: got %v, want %v", err, syscall.ENOSPC)
			}
		}
	})
	i := uint64(0)
	for range turns {
		i++
		e := entry(i)
		e.Data = make([]byte, 30_000)
		if err := s.Logs.StoreLog(e); err != nil {
			t.Fatalf("entry %d: %v", i, err)
		}
		if i > 50 {
			must(t, s.Logs.DeleteRange(i-50, i-50))
		}
	}
}

// Even when a snapshot file grows until Append fails, enough space is left to write a record and rewrite its page.
func TestDirectory_AppendLeavesSpaceForRecords(t *testing.T) {
	v, _, err := Directory(filepath.Join(mountTmpfs(t, "32m"), "data")).Open(Records{identityKey: nil})
	must(t, err)
	t.Cleanup(func() { must(t, v.Close()) })
	for round := range 6 {
		for step := 0; ; step++ {
			if err := v.Append("snapshot", make([]byte, snapshotChunkSize)); err != nil {
				if !errors.Is(err, syscall.ENOSPC) || step == 0 {
					t.Errorf("round %d, step %d: got %v", round, step, err)
				}
				break
			}
			must(t, v.Write(Records{fmt.Sprint(round, step): make([]byte, snapshotChunkSize/4)}))
		}
		must(t, v.Remove("snapshot"))
	}
}

// The backup of a discarded state is kept only if a snapshot of the same size still fits. The node starts in any case.
func TestDiscarded_LeavesSpaceForASnapshot(t *testing.T) {
	state := strings.Repeat("x", 8<<20)
	for size, want := range map[string][]string{"6m": nil, "14m": nil, "24m": {state}} {
		d := Directory(mountTmpfs(t, size))
		markMember(t, d, false)
		o, log := backupOptions(state, nil)
		s := mustOpen(t, d, o)
		checkDiscarded(t, d, want...)
		if strings.Contains(log.String(), syscall.ENOSPC.Error()) != (want == nil) {
			t.Errorf("%s: unexpected log %q", size, log)
		}
		must(t, s.Logs.StoreLog(entry(1)))
		if size != "6m" {
			sink := createSink(t, s, 1)
			_, err := sink.Write([]byte(state))
			must(t, err, sink.Close())
		}
	}
}

// A kept backup can fill the disk long after it was written. The errors of the node and of its next start then name it.
func TestDiscarded_IsNamedWhenTheDiskIsFull(t *testing.T) {
	d := Directory(mountTmpfs(t, "16m"))
	markMember(t, d, false)
	o, _ := backupOptions(strings.Repeat("x", 4<<20), nil)
	s, err := Open(d, o)
	must(t, err)
	backup := filepath.Join(string(d), d.Discarded()[0])
	check := func(operation string, err error) {
		t.Helper()
		if !errors.Is(err, syscall.ENOSPC) || strings.Count(err.Error(), backup) != 1 {
			t.Errorf("%s: got %v, want %v with %s", operation, err, syscall.ENOSPC, backup)
		}
	}
	sink := createSink(t, s, 1)
	_, err = sink.Write(make([]byte, 16<<20))
	check("snapshot", err)
	_ = sink.Cancel()
	err = nil
	for i := uint64(1); err == nil; i++ {
		e := entry(i)
		e.Data = make([]byte, 100_000)
		err = s.Logs.StoreLog(e)
	}
	check("append", err)
	_ = s.Close()
	_, err = Open(fullDirectory{d}, o)
	check("open", err)
}

// fullDirectory is a Directory that has no space left even to be opened.
type fullDirectory struct{ Directory }

func (fullDirectory) Open(Records) (Volume, Records, error) { return nil, nil, syscall.ENOSPC }
