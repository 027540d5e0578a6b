package boltstore

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

var (
	coldLogSize   = flag.Int("cold.log", 4, "MiB of log that TestStore_ColdCache deletes at a time")
	coldEntrySize = flag.Int("cold.entry", 3500, "bytes of an entry in TestStore_ColdCache")
)

// evictFiles removes the files in dir from the page cache, including the pages that this process has mapped.
func evictFiles(t *testing.T, dir string) {
	mappings, err := os.ReadFile("/proc/self/maps")
	must(t, err)
	for line := range strings.Lines(string(mappings)) {
		var low, high uintptr
		if n, _ := fmt.Sscanf(line, "%x-%x", &low, &high); n == 2 && strings.Contains(line, dir) {
			if _, _, errno := unix.Syscall(unix.SYS_MADVISE, low, high-low, unix.MADV_DONTNEED); errno != 0 {
				t.Fatal(errno)
			}
		}
	}
	must(t, filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		f, openErr := os.Open(path)
		must(t, err, openErr)
		defer f.Close()
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}))
}

func majorFaults(t *testing.T) int64 {
	var usage unix.Rusage
	must(t, unix.Getrusage(unix.RUSAGE_SELF, &usage))
	return int64(usage.Majflt)
}

// No operation makes bbolt fetch old pages one at a time, which takes longer than the write timeout on a cloud disk. Each
// such read is a major page fault. The logged times are of interest if the test runs under a limit on reads.
func TestStore_ColdCache(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, stores := range [][2]raftlease.LogStore{{journal, New()}, {New(), journal}} {
		t.Run(stores[0].String(), func(t *testing.T) {
			var faulty []string
			for range 3 { // the host may evict pages again at any moment
				faulty = runColdOperations(t, stores)
				if len(faulty) == 0 {
					return
				}
			}
			t.Errorf("these operations read single pages: %q", faulty)
		})
	}
}

// runColdOperations starts with the first log store and converts to the second. It returns the operations that caused
// many page faults.
func runColdOperations(t *testing.T, stores [2]raftlease.LogStore) (faulty []string) {
	dir, last := t.TempDir(), uint64(0)
	count := uint64(*coldLogSize << 20 / (*coldEntrySize + 128))
	s, err := openStore(dir, stores[0])
	must(t, err)
	defer func() { must(t, s.Close()) }()
	appendEntries := func(n uint64) {
		must(t, s.Logs.StoreLogs(makeEntries(last+1, last+n, 1, *coldEntrySize)))
		last += n
	}
	reopen := func(l raftlease.LogStore) {
		must(t, s.Close())
		s, err = openStore(dir, l)
		must(t, err)
	}
	cold := func(operation string, f func()) {
		evictFiles(t, dir)
		before, began := majorFaults(t), time.Now()
		f()
		faults := majorFaults(t) - before
		t.Logf("%s: %v, %d major faults", operation, time.Since(began).Round(time.Millisecond), faults)
		if faults > 200 {
			faulty = append(faulty, operation)
		}
	}
	for range 30 {
		appendEntries(count / 10)
	}
	cold("compaction", func() {
		done, longest := make(chan error, 1), time.Duration(0)
		go func() { done <- s.Logs.DeleteRange(1, count) }()
		for len(done) == 0 {
			began := time.Now()
			appendEntries(1)
			longest = max(longest, time.Since(began))
		}
		must(t, <-done)
		t.Logf("the longest append during the compaction: %v", longest.Round(time.Millisecond))
	})
	cold("an append that empties the journal", func() { appendEntries(uint64(1 << 20 / *coldEntrySize)) })
	cold("deletion of conflicting entries", func() {
		must(t, s.Logs.DeleteRange(last-count/2+1, last))
		last -= count / 2
	})
	cold("own snapshot", func() { storeSnapshot(t, s, last) })
	cold("start", func() { reopen(stores[0]) })
	cold("conversion", func() { reopen(stores[1]) })
	cold("the leader's snapshot, with "+stores[1].String(), func() { storeSnapshot(t, s, last+10) })
	return faulty
}

func storeSnapshot(t *testing.T, s *raftstore.Store, index uint64) {
	sink, err := s.Snapshots.Create(1, index, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	_, err = sink.Write(make([]byte, *coldLogSize<<20))
	must(t, err, sink.Close())
}
