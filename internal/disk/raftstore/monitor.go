package raftstore

import (
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
)

const (
	checkInterval      = time.Second
	snapshotRetryDelay = 5 * time.Second // delay before a failed snapshot is retried

	// A snapshot is due when the log entries since the last snapshot have reached snapshotLogSize bytes. If a quarter
	// of the last snapshot's size is more, that is the threshold, so that a large state is not rewritten for a few
	// changes.
	snapshotLogSize    = 8 << 20
	minTrailingEntries = 256 // minimum number of entries that a snapshot leaves in the log for lagging members
)

// startMonitors starts the goroutines that watch the disk and call the callbacks.
func (s *Store) startMonitors(o Options) {
	s.background.Go(func() {
		select {
		case <-s.watchdog.failed:
			if o.OnFailure != nil {
				o.OnFailure(s.watchdog.failure())
			}
		case <-s.closed:
		}
	})
	s.runPeriodically(nil, func() {
		if err := s.watchdog.runWithTimeout("check the data directory", s.vol.Check); err != nil {
			_ = s.watchdog.fail(err) // the watchdog keeps and reports the error
		}
		s.renewClaim()
		s.snaps.checkNewestExists()
	})
	if o.OnSlow != nil {
		s.background.Go(func() {
			for {
				select {
				case <-s.watchdog.slowDiskSignal:
					o.OnSlow()
				case <-s.watchdog.failed:
					return
				case <-s.closed:
					return
				}
			}
		})
	}
	if o.TakeSnapshot != nil {
		var retryAt time.Time
		s.runPeriodically(s.log.growthSignal, func() {
			trailing, due := s.snapshotDue()
			if !due || time.Now().Before(retryAt) {
				return
			}
			last := s.snaps.newest().ID
			o.TakeSnapshot(trailing)
			if s.snaps.newest().ID == last { // the snapshot failed, perhaps on a full disk, so back off
				retryAt = time.Now().Add(snapshotRetryDelay)
			}
		})
	}
}

// runPeriodically calls f every second and whenever wake is signaled, until the store is closed or has failed.
func (s *Store) runPeriodically(wake <-chan struct{}, f func()) {
	s.background.Go(func() {
		tick := time.NewTimer(clock.UntilTick(checkInterval))
		defer tick.Stop()
		for !s.closing.Load() { // start no write after Close has begun, because Close waits for only one write
			select {
			case <-tick.C:
				tick.Reset(clock.UntilTick(checkInterval))
				f()
			case <-wake:
				f()
			case <-s.watchdog.failed:
				return
			case <-s.closed:
				return
			}
		}
	})
}

// snapshotDue reports whether a snapshot is due, and how many entries the snapshot should leave in the log. That number
// is somewhat more than the entries since the last snapshot, because more arrive while the new snapshot is written.
func (s *Store) snapshotDue() (trailing uint64, due bool) {
	newest := s.snaps.newest()
	count, size := s.log.sizeAfter(newest.Index)
	return max(count+count/2, minTrailingEntries), newest.damaged || size >= max(snapshotLogSize, newest.Size/4)
}
