package raftstore

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	_ "github.com/raftlease/raftlease/test/bubble"
)

// hanging makes writes to disk wait until the channel is closed.
func hanging(disk *memory) chan struct{} {
	gate := make(chan struct{})
	disk.before = func(string) error { <-gate; return nil }
	return gate
}

// Case 28: a write that hangs is given up after the limit, whatever it writes; later
// ones are not even tried, and the node is told once.
func TestStore_HungWriteIsTheLast(t *testing.T) {
	for name, c := range map[string]struct {
		write func(*Store) error
		want  error // raft panics if a term is not stored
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
				disk, told := &memory{}, make(chan error, 9)
				s := mustOpen(t, disk, Options{WriteLimit: time.Second, Failed: func(err error) { told <- err }})
				must(t, s.Logs.StoreLog(entry(1)))
				before := slices.Clone(disk.wrote)
				gate, begin := hanging(disk), time.Now()
				if err := c.write(s); !errors.Is(err, c.want) || time.Since(begin) != time.Second {
					t.Errorf("got %v after %v, want %v after 1s", err, time.Since(begin), c.want)
				}
				close(gate) // it works again, and is not trusted
				for range 3 {
					if err := s.Logs.StoreLog(entry(2)); !errors.Is(err, ErrDisk) {
						t.Errorf("later append: got %v, want %v", err, ErrDisk)
					}
				}
				synctest.Wait()
				if len(told) != 1 || !errors.Is(<-told, ErrDisk) || len(disk.wrote) > len(before)+1 {
					t.Errorf("told %d times and wrote %q, want once and one write", len(told)+1, disk.wrote[len(before):])
				}
				mustClose(t, s)
			})
		})
	}
}

func TestStore_FailedWriteIsTheLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, told := &memory{}, make(chan error, 9)
		s := mustOpen(t, disk, Options{Failed: func(err error) { told <- err }})
		disk.before = func(string) error { return errIO }
		if err := s.Logs.StoreLog(entry(1)); !errors.Is(err, ErrDisk) || !errors.Is(err, errIO) {
			t.Errorf("got %v, want %v with %v", err, ErrDisk, errIO)
		}
		disk.before = nil
		if err := errors.Join(s.Logs.StoreLog(entry(1)), s.Logs.DeleteRange(1, 1)); !errors.Is(err, ErrDisk) {
			t.Errorf("later write: got %v, want %v", err, ErrDisk)
		}
		synctest.Wait()
		span(t, s.Logs, 0, 0)
		if len(told) != 1 {
			t.Errorf("told %d times, want once", len(told))
		}
		mustClose(t, s)
	})
}

// A process that was stopped for a minute, with a write under way, finds that one
// tick has come: that is all that a ticker keeps. The disk answers then, and was
// not late.
func TestCount_APauseIsOneTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tick, done := make(chan time.Time), make(chan error)
		go func() {
			for range ticks - 2 {
				time.Sleep(100 * time.Millisecond)
				tick <- time.Now()
			}
			time.Sleep(time.Minute) // the process is stopped
			tick <- time.Now()
			done <- nil
		}()
		if err := count(done, tick); err != nil {
			t.Errorf("got %v, want nil", err)
		}
	})
}

// A leader whose disk is slow has to know it.
func TestStore_SlowWritesAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		takes []time.Duration
		want  int
	}{
		"two in a row": {[]time.Duration{600, 1300}, 1},
		"now and then": {[]time.Duration{600, 10, 1300, 10}, 0},
		"for long":     {[]time.Duration{600, 600, 600, 600}, 2},
		"then fast":    {[]time.Duration{600, 600, 1}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, slow := &memory{}, 0
				s := mustOpen(t, disk, Options{Slow: func() { slow++ }})
				for i, d := range c.takes {
					disk.before = func(key string) error {
						if key != raftKey {
							time.Sleep(d * time.Millisecond)
						}
						return nil
					}
					must(t, s.Logs.StoreLog(entry(uint64(i+1))))
				}
				synctest.Wait()
				mustClose(t, s)
				if slow != c.want {
					t.Errorf("told %d times, want %d", slow, c.want)
				}
			})
		})
	}
}

// A disk with a flush of 1.3 s answers each write within the limit of 4 s, also when
// several come at once.
func TestStore_WaitingForOtherWritesIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, told := &memory{}, make(chan error, 1)
		s := mustOpen(t, disk, Options{Failed: func(err error) { told <- err }})
		disk.before = func(string) error { time.Sleep(1300 * time.Millisecond); return nil }
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() { takeSnapshot(t, s, 1, "state") })
		}
		synctest.Wait()
		must(t, s.Logs.StoreLog(entry(1)))
		wg.Wait()
		mustClose(t, s)
		if len(told) > 0 {
			t.Errorf("told %v, want nothing", <-told)
		}
	})
}

// A write that hangs and wakes up after Close must not meet the next one to have the
// disk.
func TestStore_CloseWaitsForEveryWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &hung{memory: &memory{}, open: awake(), close: awake()}
		s := mustOpen(t, disk, Options{WriteLimit: time.Second})
		gate := hanging(disk.memory)
		sink := create(t, s, 1)
		if err := sink.Close(); !errors.Is(err, ErrDisk) {
			t.Errorf("snapshot: got %v, want %v", err, ErrDisk)
		}
		if err := s.Close(); !errors.Is(err, ErrDisk) || disk.closed > 0 {
			t.Errorf("close: got %v and %d closed, want %v and the disk still taken", err, disk.closed, ErrDisk)
		}
		close(gate)
		synctest.Wait()
		if disk.closed != 1 {
			t.Errorf("when it woke: closed %d times, want once", disk.closed)
		}
		wrote := len(disk.wrote)
		if err := s.Logs.StoreLog(entry(1)); !errors.Is(err, ErrDisk) || len(disk.wrote) > wrote {
			t.Errorf("append after Close: got %v and %q, want %v and nothing written", err, disk.wrote[wrote:], ErrDisk)
		}
	})
}
