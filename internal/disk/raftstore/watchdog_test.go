package raftstore

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// blockWrites makes writes to disk wait until the returned channel is closed.
func blockWrites(disk *memoryDisk) chan struct{} {
	gate := make(chan struct{})
	disk.beforeWrite = func(string) error {
		<-gate
		return nil
	}
	return gate
}

// Case 28: any kind of write that hangs fails after the timeout. Later writes are not attempted, and OnFailure is
// called once.
func TestStore_HungWriteStopsAllWrites(t *testing.T) {
	for name, c := range map[string]struct {
		write func(*Store) error
		want  error // nil for the term, because raft would panic on an error
	}{
		"append":   {func(s *Store) error { return s.Logs.StoreLog(entry(2)) }, ErrDisk},
		"truncate": {func(s *Store) error { return s.Logs.DeleteRange(1, 1) }, ErrDisk},
		"vote":     {func(s *Store) error { return voteFor(s.Stable, 3, "b") }, ErrDisk},
		"term":     {func(s *Store) error { return s.Stable.SetUint64([]byte(keyCurrentTerm), 3) }, nil},
		"identity": {func(s *Store) error { return s.SetIdentity(s.Identity()) }, ErrDisk},
		"snapshot": {func(s *Store) error {
			sink, err := s.Snapshots.Create(1, 1, 1, raft.Configuration{}, 1, nil)
			return errors.Join(err, sink.Close())
		}, ErrDisk},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, failures := &memoryDisk{}, make(chan error, 9)
				s := mustOpen(t, disk, Options{WriteTimeout: time.Second, OnFailure: func(err error) { failures <- err }})
				must(t, s.Logs.StoreLog(entry(1)))
				before := slices.Clone(disk.writeLog)
				gate, begin := blockWrites(disk), time.Now()
				if err := c.write(s); !errors.Is(err, c.want) || time.Since(begin) != time.Second {
					t.Errorf("got %v after %v, want %v after 1s", err, time.Since(begin), c.want)
				}
				close(gate) // the disk recovers, but the store no longer trusts it
				for range 3 {
					if err := s.Logs.StoreLog(entry(2)); !errors.Is(err, ErrDisk) {
						t.Errorf("later append: got %v, want %v", err, ErrDisk)
					}
				}
				synctest.Wait()
				if len(failures) != 1 || !errors.Is(<-failures, ErrDisk) || len(disk.writeLog) > len(before)+1 {
					t.Errorf("called back %d times and wrote %q, want once and one write", len(failures)+1, disk.writeLog[len(before):])
				}
				mustClose(t, s)
			})
		})
	}
}

func TestStore_FailedWriteStopsAllWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, failures := &memoryDisk{}, make(chan error, 9)
		s := mustOpen(t, disk, Options{OnFailure: func(err error) { failures <- err }})
		disk.beforeWrite = func(string) error { return errIO }
		if err := s.Logs.StoreLog(entry(1)); !errors.Is(err, ErrDisk) || !errors.Is(err, errIO) {
			t.Errorf("got %v, want %v with %v", err, ErrDisk, errIO)
		}
		disk.beforeWrite = nil
		if err := errors.Join(s.Logs.StoreLog(entry(1)), s.Logs.DeleteRange(1, 1)); !errors.Is(err, ErrDisk) {
			t.Errorf("later write: got %v, want %v", err, ErrDisk)
		}
		synctest.Wait()
		checkLogRange(t, s.Logs, 0, 0)
		if len(failures) != 1 {
			t.Errorf("called back %d times, want once", len(failures))
		}
		mustClose(t, s)
	})
}

// slowError delays the goroutine that formats it, so that all others run first.
type slowError struct{}

func (slowError) Error() string {
	time.Sleep(time.Millisecond)
	return "input/output error"
}

// After a failed write the disk's content is unknown, so a write that was already queued must not start either.
func TestWatchdog_FailedWriteStopsQueuedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriteWatchdog(nil, Options{WriteTimeout: time.Minute})
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() {
			_ = w.write("append", func() error {
				time.Sleep(time.Second)
				return slowError{}
			})
		})
		synctest.Wait()
		err := w.write("vote", func() error {
			t.Error("the queued write has started")
			return nil
		})
		if !errors.Is(err, ErrDisk) || !errors.Is(err, slowError{}) {
			t.Errorf("got %v, want %v with the error of the first write", err, ErrDisk)
		}
	})
}

// A process that was paused for a minute during a write sees only one tick, because a ticker buffers at most one. The
// write then completes and must not count as late.
func TestWaitTicks_PauseCountsAsOneTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tick, done := make(chan time.Time), make(chan error)
		go func() {
			for range ticksPerTimeout - 2 {
				time.Sleep(100 * time.Millisecond)
				tick <- time.Now()
			}
			time.Sleep(time.Minute) // the process is paused
			tick <- time.Now()
			done <- nil
		}()
		if err := waitTicks(done, tick); err != nil {
			t.Errorf("got %v, want nil", err)
		}
	})
}

// OnSlow is called after consecutive slow writes, so that a leader learns that its disk is slow.
func TestStore_SlowWritesAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		takes []time.Duration
		want  int
	}{
		"two in a row":    {[]time.Duration{600, 1300}, 1},
		"not consecutive": {[]time.Duration{600, 10, 1300, 10}, 0},
		"four in a row":   {[]time.Duration{600, 600, 600, 600}, 2},
		"then fast":       {[]time.Duration{600, 600, 1}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, slow := &memoryDisk{}, 0
				s := mustOpen(t, disk, Options{OnSlow: func() { slow++ }})
				for i, d := range c.takes {
					disk.beforeWrite = func(key string) error {
						if key != voteKey {
							time.Sleep(d * time.Millisecond)
						}
						return nil
					}
					must(t, s.Logs.StoreLog(entry(uint64(i+1))))
				}
				synctest.Wait()
				mustClose(t, s)
				if slow != c.want {
					t.Errorf("called back %d times, want %d", slow, c.want)
				}
			})
		})
	}
}

// A disk with a flush time of 1.3 s completes each write within the timeout of 4 s, even if several are queued.
func TestStore_TimeoutExcludesQueueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, failures := &memoryDisk{}, make(chan error, 1)
		s := mustOpen(t, disk, Options{OnFailure: func(err error) { failures <- err }})
		disk.beforeWrite = func(string) error {
			time.Sleep(1300 * time.Millisecond)
			return nil
		}
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() { takeSnapshot(t, s, 1, "state") })
		}
		synctest.Wait()
		must(t, s.Logs.StoreLog(entry(1)))
		wg.Wait()
		mustClose(t, s)
		if len(failures) > 0 {
			t.Errorf("OnFailure got %v, want nothing", <-failures)
		}
	})
}

// A hung write that resumes after Close must not affect the disk's next user.
func TestStore_CloseWaitsForEveryWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &hangingDisk{memoryDisk: &memoryDisk{}, openGate: closedChan(), closeGate: closedChan()}
		s := mustOpen(t, disk, Options{WriteTimeout: time.Second})
		gate := blockWrites(disk.memoryDisk)
		sink := createSink(t, s, 1)
		if err := sink.Close(); !errors.Is(err, ErrDisk) {
			t.Errorf("snapshot: got %v, want %v", err, ErrDisk)
		}
		if err := s.Close(); !errors.Is(err, ErrDisk) || disk.closeCount > 0 {
			t.Errorf("close: got %v and %d closed, want %v and the disk still locked", err, disk.closeCount, ErrDisk)
		}
		close(gate)
		synctest.Wait()
		if disk.closeCount != 1 {
			t.Errorf("after the disk recovered: closed %d times, want once", disk.closeCount)
		}
		wrote := len(disk.writeLog)
		if err := s.Logs.StoreLog(entry(1)); !errors.Is(err, ErrDisk) || len(disk.writeLog) > wrote {
			t.Errorf("append after Close: got %v and %q, want %v and nothing written", err, disk.writeLog[wrote:], ErrDisk)
		}
	})
}
