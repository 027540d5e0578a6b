package raftstore

import (
	"os"
	"time"
)

// bbolt reads a page before it deletes from it, and reads pages that have left the page cache one at a time. For a log
// of 8 MiB that is over 2,000 reads, and a cloud disk may allow 150 per second. So everything that visits many old
// pages first reads the file sequentially, which takes a few dozen reads. Errors are ignored here, because the read
// that needs a page reports them.
const (
	prefetchChunkSize = 512 << 10
	prefetchStepTime  = 50 * time.Millisecond // after this time, a prefetch lets the queued writes go first

	// minBulkDeletions is the number of deletions from which a write needs a prefetch.
	minBulkDeletions = 32
)

// prefetcher is a Volume that keeps its log entries in a bbolt file.
type prefetcher interface {
	// prefetchLog is prefetchStep for that file.
	prefetchLog(offset int64) (next int64, done bool)
}

func (v *volume) prefetchLog(offset int64) (int64, bool) {
	avoidLargeFolios(v.file)
	return prefetchStep(v.file, offset)
}

func (b *boltVolume) prefetchLog(offset int64) (int64, bool) {
	f, err := os.Open(b.path)
	if err != nil {
		return offset, true
	}
	defer f.Close()
	avoidLargeFolios(f)
	return prefetchStep(f, offset)
}

// prefetchStep reads f into the page cache from offset on, for about prefetchStepTime.
func prefetchStep(f *os.File, offset int64) (next int64, done bool) {
	chunk := make([]byte, prefetchChunkSize)
	for began := time.Now(); !done && time.Since(began) < prefetchStepTime; offset += prefetchChunkSize {
		_, err := f.ReadAt(chunk, offset)
		done = err != nil
	}
	return offset, done
}

// prefetchFile reads all of f into the page cache.
func prefetchFile(f *os.File) {
	for offset, done := int64(0), false; !done; {
		offset, done = prefetchStep(f, offset)
	}
}

// prefetchForDeletion prepares the deletion of the entries from to to. Each step has its own timeout, and other writes
// run between the steps. It returns an error if the store has failed or the node is stopping.
func (l *raftLog) prefetchForDeletion(from, to uint64) error {
	l.mu.RLock()
	bulk := min(to+1, l.nextIndex()) >= max(from, l.firstIndex)+minBulkDeletions
	l.mu.RUnlock()
	_, size := l.sizeAfter(max(from, 1) - 1) // a short end of the log is read sooner than the whole file
	if !bulk || size < compactionStepSize || l.prefetcher == nil {
		return nil
	}
	for offset, done := int64(0), false; !done; {
		if offset > 0 && l.stopping.Load() {
			return errStopping
		}
		err := l.watchdog.runWithTimeout("read the log", func() error {
			offset, done = l.prefetcher.prefetchLog(offset)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// prefetchForSnapshot prepares the changes of alignWithSnapshot.
func (l *raftLog) prefetchForSnapshot(s snapshot) error {
	if l.containsLastEntryOf(s) {
		return nil
	}
	last, _ := l.LastIndex() // it reads memory, and never fails
	return l.prefetchForDeletion(0, last)
}

// isBulkDeletion reports whether changes deletes so many records that it may follow a prefetch.
func isBulkDeletion(changes Records) bool {
	deletions := 0
	for _, value := range changes {
		if value == nil {
			deletions++
		}
	}
	return deletions >= minBulkDeletions
}
