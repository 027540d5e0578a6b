package raftstore

import (
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/clock"
)

const (
	claimKey = "lock" // the record that has the Volume.Lock of the process that uses the disk

	// All versions have to agree on the first two.
	claimLasts = 9 * time.Second  // from the beginning of a write that succeeded
	claimWait  = 10 * time.Second // claimLasts, and more than clocks drift
	claimIdle  = 2 * time.Second  // without a write, after which one is made for the claim's sake
	claimLimit = 15               // write limits for that one
)

// claim is a process's lease on its disk (G3, rule 19).
//
// A volume can be attached to another host while its process still runs. The lock of a file does not
// reach that far, and the old process learns of the move only by writing. That is enough for raft, but
// a confirm round writes nothing: the old process could confirm a term that the new one has voted to end.
//
// A write that succeeds began before the move. So the old process confirms only for claimLasts after such
// a beginning, on a clock that is never slow, and the new one waits longer than that before raft starts.
// It need not wait if the record is gone, which Close sees to, or names the lock that it holds itself.
// It replaces the record only after the wait, so a restart cannot shorten the wait.
type claim struct {
	clock clock.Holder
	from  time.Time // when that of another process is over; zero for none

	mu           sync.Mutex
	made         bool
	began, ended clock.Reading // of the last write that succeeded
}

// extend runs write, and makes the claim last if it succeeds. One call at a time.
func (c *claim) extend(write func() error) error {
	began := c.clock.Now()
	if err := write(); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.began, c.ended = began, c.clock.Now()
	return nil
}

// idle reports whether the claim needs a write. The pause is shorter after a write that took long, because
// the disk is slow or the process was stopped: little of the claim is left then. That limit is rounded to the
// nearest tick, so that the next write can take all of writeLimit and still end half a second before the claim.
func (c *claim) idle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Now()
	return c.made && (now.Since(c.ended) >= claimIdle || now.Since(c.began) >= 2*claimIdle-lookEvery/2)
}

func (c *claim) lasts() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.made && c.clock.Now().Since(c.began) < claimLasts
}

func (c *claim) set(made bool) (was bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	was, c.made = c.made, made
	return was
}

// claimedVolume is a Volume whose writes extend a claim.
type claimedVolume struct {
	Volume
	claim *claim
}

// Write implements Volume.
func (v claimedVolume) Write(r Records) error {
	return v.claim.extend(func() error { return v.Volume.Write(r) })
}

// Claimable returns nil unless a process on another host may still take the disk for its own.
// That ends ten seconds after Open.
func (s *Store) Claimable() error {
	if time.Now().Before(s.claim.from) {
		return fmt.Errorf("the data directory was not closed by its last process, which may still be running on another host: "+
			"the node continues %v after its start", claimWait)
	}
	return nil
}

// Claim records that this process uses the disk, until Close. It has to succeed before raft starts,
// and fails while Claimable does.
func (s *Store) Claim() error {
	if err := s.Claimable(); err != nil {
		return err
	}
	if err := s.guard.write("claim the data directory", s.writeClaim); err != nil {
		return err
	}
	s.claim.set(true)
	return nil
}

// Claimed reports whether it is certain that no later process has run raft on this disk. It does not
// wait for the disk.
func (s *Store) Claimed() bool { return s.guard.broken() == nil && s.claim.lasts() }

func (s *Store) writeClaim() error { return s.vol.Write(Records{claimKey: []byte(s.vol.Lock())}) }

// keepClaim extends the claim while nothing else is written. Nobody waits for this write, so it may take
// longer than others: a short stall of storage that all nodes share is not to stop them.
func (s *Store) keepClaim() {
	const what = "renew the claim on the data directory"
	if !s.claim.idle() {
		return
	}
	_ = s.guard.tryFor(claimLimit, what, func() error {
		if err := s.writeClaim(); err != nil {
			return s.guard.fail(fmt.Errorf("%s: %w", what, err)) // before the next write has its turn
		}
		return nil
	})
}

// release ends the claim. If that cannot be written, the next process may have to wait.
func (s *Store) release() {
	if s.claim.set(false) {
		_ = s.guard.write("release the data directory", func() error { return s.vol.Write(Records{claimKey: nil}) })
	}
}
