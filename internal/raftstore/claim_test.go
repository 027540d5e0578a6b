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

// movedTo returns the disk as a process finds it that holds this lock.
func (m *memory) movedTo(lock string) *memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &memory{records: maps.Clone(m.records), files: maps.Clone(m.files), lock: lock}
}

// G3: two processes never have a claim at once, however late the first one learns of the move.
func TestClaim_EndsBeforeTheNextBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &memory{lock: "a"}
		old := mustOpen(t, disk, Options{WriteLimit: time.Hour})
		if old.Claimed() {
			t.Error("claimed before Claim")
		}
		must(t, old.Claim())
		for range 60 {
			if time.Sleep(time.Second); !old.Claimed() {
				t.Fatal("an idle process has lost its claim")
			}
		}
		// A write is done before the move and answered long after it. The next one hangs.
		answer := make(chan struct{})
		defer close(answer)
		synctest.Wait()
		must(t, old.guard.try("", func() error { disk.before = func(string) error { <-answer; return nil }; return nil }))
		go old.SetIdentity(old.Identity())
		next := mustOpen(t, disk.movedTo("b"), Options{})
		time.Sleep(5 * time.Second)
		answer <- struct{}{}
		for next.Claim() != nil {
			time.Sleep(time.Millisecond)
		}
		if old.Claimed() || !next.Claimed() {
			t.Errorf("claimed by the old process: %v, by the next: %v", old.Claimed(), next.Claimed())
		}
	})
}

func TestClaim_WhoWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(when string, disk *memory, waits bool) {
			s := mustOpen(t, disk, Options{})
			if err := s.Claim(); (err != nil) != waits {
				t.Errorf("%s: got %v, want a wait: %v", when, err, waits)
			}
			mustClose(t, s)
		}
		disk := &memory{lock: "a"}
		s := mustOpen(t, disk, Options{})
		must(t, s.Claim())
		check("on the same host after a crash", disk.movedTo("a"), false)
		moved := disk.movedTo("b")
		check("on another host", moved, true)
		check("there once more", moved, true)
		recovered := mustOpen(t, moved, Options{})
		must(t, recovered.Reset(NewIdentity("n1"), raft.Configuration{}, 1, func(io.Writer) error { return nil }), recovered.Close())
		check("there after Reset", moved, true)
		mustClose(t, s)
		check("on another host after Close", disk.movedTo("b"), false)
	})
}

func TestClaim_AnIdleProcessNoticesThatItCannotWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		disk := &memory{lock: "a", before: func(string) error {
			if time.Since(began) > 0 {
				return os.ErrPermission
			}
			return nil
		}}
		failed := make(chan error, 1)
		s := mustOpen(t, disk, Options{Failed: func(err error) { failed <- err }})
		must(t, s.Claim())
		if err := <-failed; !errors.Is(err, ErrDisk) || s.Claimed() || time.Since(began) > claimIdle+lookEvery {
			t.Errorf("got %v after %v, claimed: %v", err, time.Since(began), s.Claimed())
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

// slowClaim returns a claimed store whose writes take almost as long as they may.
func slowClaim(t *testing.T) *Store {
	s := mustOpen(t, &memory{lock: "a", before: func(string) error { time.Sleep(writeLimit - 90*time.Millisecond); return nil }}, Options{})
	must(t, s.Claim())
	return s
}

// Close waits for the write under way and for its own. Neither hangs.
func TestClaim_CloseOnASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := slowClaim(t)
		time.Sleep(claimIdle + lookEvery)
		mustClose(t, s)
	})
}

func TestClaim_LastsOnASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := slowClaim(t)
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
			if !s.Claimed() {
				t.Fatalf("no claim after %v", time.Since(began))
			}
		}
	})
}

// The ticks may fall anywhere after a write of raft.
func TestClaim_IsRenewedWithTimeToSpare(t *testing.T) {
	for phase := time.Duration(0); phase < lookEvery; phase += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(phase)
			writes := make(chan time.Time, 8)
			s := mustOpen(t, &memory{lock: "a", before: func(string) error {
				writes <- time.Now()
				time.Sleep(writeLimit - 100*time.Millisecond)
				return nil
			}}, Options{})
			must(t, s.Claim())
			first, second := <-writes, <-writes
			if spare := claimLasts - writeLimit - second.Sub(first); spare < 100*time.Millisecond {
				t.Errorf("phase %v: the slowest write would end %v before the claim", phase, spare)
			}
		})
	}
}

func TestClaim_AStallEndsTheDiskOnlyIfAWriteWaits(t *testing.T) {
	for _, c := range []struct {
		stall         time.Duration
		writes, fails bool
	}{{30 * time.Second, false, false}, {30 * time.Second, true, true}, {2 * time.Minute, false, true}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s := mustOpen(t, &memory{lock: "a", before: func(string) error {
				if time.Since(began) > 0 {
					time.Sleep(c.stall - time.Since(began))
				}
				return nil
			}}, Options{})
			must(t, s.Claim())
			if time.Sleep(claimLasts); s.Claimed() {
				t.Errorf("%+v: claimed during the stall", c)
			}
			if c.writes {
				if err := s.SetIdentity(s.Identity()); !errors.Is(err, ErrDisk) || time.Since(began) > claimLasts+writeLimit {
					t.Errorf("%+v: got %v after %v", c, err, time.Since(began))
				}
			}
			if time.Sleep(c.stall + time.Second - time.Since(began)); s.Claimed() == c.fails {
				t.Errorf("%+v: claimed after the stall: %v", c, s.Claimed())
			}
		})
	}
}
