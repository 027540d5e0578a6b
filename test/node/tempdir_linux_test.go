package node

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// Benchmarks and tests in real time must flush a real disk, and tests in virtual time need not wait for one.
func TestTempDir_IsInMemoryOnlyInVirtualTime(t *testing.T) {
	if got, want := filepath.Dir(nodetest.TempDir(t)), filepath.Dir(t.TempDir()); got != want {
		t.Errorf("in real time, the directory is in %s, want %s", got, want)
	}
	var stat syscall.Statfs_t
	if err := syscall.Statfs("/dev/shm", &stat); err != nil || stat.Bavail*uint64(stat.Bsize) < 2<<30 {
		t.Skip("needs 2 GiB of space in /dev/shm")
	}
	synctest.Test(t, func(t *testing.T) {
		if got := filepath.Dir(nodetest.TempDir(t)); got != "/dev/shm" {
			t.Errorf("in virtual time, the directory is in %s, want /dev/shm", got)
		}
	})
}
