package nodetest

import (
	"os"
	"testing"
	"time"
)

// TempDir is like t.TempDir, for the data directories of nodes. In virtual time it returns a directory in memory, if the
// machine has a file system for that. A node still makes every system call, but its flushes return at once. The test
// cannot observe the difference, because a flush takes no virtual time on any disk.
//
// In real time, a flush is part of what a test or a benchmark measures, so TempDir returns t.TempDir().
//
// A file cannot be renamed between the results of TempDir and t.TempDir, which may be on different file systems.
func TempDir(t testing.TB) string {
	t.Helper()
	if !inVirtualTime() {
		return t.TempDir()
	}
	root, ok := findMemoryFileSystem()
	if !ok {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(root, "raftlease-test-")
	if err != nil { // for example, a sandbox may forbid writes there
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Errorf("remove the temporary directory: %v", err)
		}
	})
	return dir
}

// inVirtualTime reports whether the caller runs in a synctest bubble, where time.Now has no monotonic reading.
func inVirtualTime() bool {
	now := time.Now()
	return now == now.Round(0) // unlike Equal, == notices that Round has removed a monotonic reading
}
