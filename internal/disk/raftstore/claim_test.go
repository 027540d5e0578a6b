package raftstore

import (
	"errors"
	"io"
	"maps"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// copyWithLock returns a copy of the disk as seen by a process that holds the given lock.
func (m *memoryDisk) copyWithLock(lock string) *memoryDisk {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &memoryDisk{records: maps.Clone(m.records), files: maps.Clone(m.files), lock: lock}
}

// G3: two processes never hold a claim at the same time, however late the old process learns that its disk has moved.
func TestClaim_EndsBeforeTheNextBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &memoryDisk{lock: "a"}
		old := mustOpen(t, disk, Options{WriteTimeout: time.Hour})
		if old.HoldsClaim() {
			t.Error("claimed before Claim")
		}
		must(t, old.Claim())
		for range 60 {
			time.Sleep(time.Second)
			if !old.HoldsClaim() {
				t.Fatal("an idle process has lost its claim")
			}
		}
		// One write reaches the disk before the move but returns long after it. The next one hangs.
		unblock := make(chan struct{})
		defer close(unblock)
		synctest.Wait()
		must(t, old.watchdog.runWithTimeout("", func() error {
			disk.beforeWrite = func(string) error {
				<-unblock
				return nil
			}
			return nil
		}))
		go old.SetIdentity(old.Identity())
		next := mustOpen(t, disk.copyWithLock("b"), Options{})
		time.Sleep(5 * time.Second)
		unblock <- struct{}{}
		for next.Claim() != nil {
			time.Sleep(time.Millisecond)
		}
		if old.HoldsClaim() || !next.HoldsClaim() {
			t.Errorf("claimed by the old process: %v, by the next: %v", old.HoldsClaim(), next.HoldsClaim())
		}
	})
}

func TestClaim_WaitsOnlyAfterUncleanMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(when string, disk *memoryDisk, waits bool) {
			s := mustOpen(t, disk, Options{})
			if err := s.Claim(); (err != nil) != waits {
				t.Errorf("%s: got %v, want a wait: %v", when, err, waits)
			}
			mustClose(t, s)
		}
		disk := &memoryDisk{lock: "a"}
		s := mustOpen(t, disk, Options{})
		must(t, s.Claim())
		check("on the same host after a crash", disk.copyWithLock("a"), false)
		moved := disk.copyWithLock("b")
		check("on another host", moved, true)
		check("on the other host again", moved, true)
		recovered := mustOpen(t, moved, Options{})
		must(t, recovered.Reset(NewIdentity("n1"), raft.Configuration{}, 1, func(io.Writer) error { return nil }), recovered.Close())
		check("on the other host after Reset", moved, true)
		mustClose(t, s)
		check("on another host after Close", disk.copyWithLock("b"), false)
	})
}

func TestClaim_IdleProcessDetectsWriteFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		disk := &memoryDisk{lock: "a", beforeWrite: func(string) error {
			if time.Since(began) > 0 {
				return os.ErrPermission
			}
			return nil
		}}
		failed := make(chan error, 1)
		s := mustOpen(t, disk, Options{OnFailure: func(err error) { failed <- err }})
		must(t, s.Claim())
		if err := <-failed; !errors.Is(err, ErrDisk) || s.HoldsClaim() || time.Since(began) > claimRenewAfter+checkInterval {
			t.Errorf("got %v after %v, claimed: %v", err, time.Since(began), s.HoldsClaim())
		}
	})
}

func TestDirectory_Lock(t *testing.T) {
	lock := func(dir string) string {
		s := mustOpen(t, Directory(dir), Options{})
		defer mustClose(t, s)
		return s.vol.Lock()
	}
	dir := t.TempDir()
	if first, again, other := lock(dir), lock(dir), lock(t.TempDir()); first != again || first == other {
		t.Errorf("got %q, then %q, and %q for another directory", first, again, other)
	}
}

// openClaimedSlowStore returns a claimed store whose writes take almost the whole timeout.
func openClaimedSlowStore(t *testing.T) *Store {
	s := mustOpen(t, &memoryDisk{lock: "a", beforeWrite: func(string) error {
		time.Sleep(defaultWriteTimeout - 90*time.Millisecond)
		return nil
	}}, Options{})
	must(t, s.Claim())
	return s
}

// Close waits for the write in flight, and then for its own write that releases the claim. Neither write may count as
// hung.
func TestClaim_CloseOnASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openClaimedSlowStore(t)
		time.Sleep(claimRenewAfter + checkInterval)
		mustClose(t, s)
	})
}

func TestClaim_StaysValidOnSlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openClaimedSlowStore(t)
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
			if !s.HoldsClaim() {
				t.Fatalf("no claim after %v", time.Since(began))
			}
		}
	})
}

// The claim is renewed in time, whatever the offset between the store's periodic check and raft's last write.
func TestClaim_IsRenewedWithTimeToSpare(t *testing.T) {
	for phase := time.Duration(0); phase < checkInterval; phase += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(phase)
			writes := make(chan time.Time, 8)
			s := mustOpen(t, &memoryDisk{lock: "a", beforeWrite: func(string) error {
				writes <- time.Now()
				time.Sleep(defaultWriteTimeout - 100*time.Millisecond)
				return nil
			}}, Options{})
			must(t, s.Claim())
			first, second := <-writes, <-writes
			if spare := claimDuration - defaultWriteTimeout - second.Sub(first); spare < 100*time.Millisecond {
				t.Errorf("phase %v: the slowest write would end %v before the claim", phase, spare)
			}
		})
	}
}

func TestClaim_StallFailsEarlyOnlyWithQueuedWrite(t *testing.T) {
	for _, c := range []struct {
		stall         time.Duration
		writes, fails bool
	}{{30 * time.Second, false, false}, {30 * time.Second, true, true}, {2 * time.Minute, false, true}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s := mustOpen(t, &memoryDisk{lock: "a", beforeWrite: func(string) error {
				if time.Since(began) > 0 {
					time.Sleep(c.stall - time.Since(began))
				}
				return nil
			}}, Options{})
			must(t, s.Claim())
			time.Sleep(claimDuration)
			if s.HoldsClaim() {
				t.Errorf("%+v: claimed during the stall", c)
			}
			if c.writes {
				if err := s.SetIdentity(s.Identity()); !errors.Is(err, ErrDisk) || time.Since(began) > claimDuration+defaultWriteTimeout {
					t.Errorf("%+v: got %v after %v", c, err, time.Since(began))
				}
			}
			time.Sleep(c.stall + time.Second - time.Since(began))
			if s.HoldsClaim() == c.fails {
				t.Errorf("%+v: claimed after the stall: %v", c, s.HoldsClaim())
			}
		})
	}
}
