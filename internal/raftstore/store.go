package raftstore

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/metric"
)

const (
	writeLimit = 4 * time.Second
	openLimit  = 15 // write limits: all that is kept is read
	lookEvery  = time.Second
	retryPause = 5 * time.Second // after a snapshot that failed

	// A snapshot is due when the log behind the last one has reached logSize, or a
	// quarter of that snapshot's size if this is more: a large state is not to be
	// written again for every few changes.
	logSize      = 8 << 20
	leastEntries = 256 // kept behind a snapshot for members that lag
)

// Options for Open. The callbacks may be nil. Each runs on a goroutine of the
// store's that Close waits for, so none may wait for Close.
type Options struct {
	Node       string        // the node's id, for people; it may change. "" for the last one
	WriteLimit time.Duration // longest time one write may take. Defaults to 4 s
	// Extra returns how much longer a write may take because this process waits for a processor. May be nil.
	Extra  func() time.Duration
	Logger hclog.Logger // Defaults to none
	Clock  clock.Holder // times the claim on the disk. Defaults to the system's

	// Failed is called once, when the disk has failed, hung or disappeared. The node
	// has to stop.
	Failed func(error)

	// Slow is called when several writes in a row took longer than half a second: a
	// leader should hand leadership over.
	Slow func()

	// Snapshot is called when the log has grown or the newest snapshot is damaged, and
	// again some time later if that is still so. It has to take a snapshot that leaves
	// so many entries in the log: they reach back to the snapshot before, which can
	// then stand in for a damaged one.
	Snapshot func(trailing uint64)

	// Readable reports whether this build can read a state. It is asked of a snapshot
	// that was received, before that one replaces the last good one.
	Readable func(io.Reader) error
}

// Store is an opened disk. Its methods are safe for concurrent use.
type Store struct {
	Logs      raft.LogStore // all in memory: it needs no cache
	Stable    *Stable
	Snapshots raft.SnapshotStore

	disk  Disk
	vol   Volume
	guard *guard
	claim claim
	log   *log
	snaps *snapshots

	mu sync.Mutex
	id Identity

	background sync.WaitGroup
	over       atomic.Bool
	closed     chan struct{}
}

// Open takes the disk, checks all that is on it and whose it is, and raises its
// incarnation, which the first SetIdentity stores: a start that is refused leaves no
// trace. A disk in use and a damaged one are refused, and left as they were. On a disk
// that delivers nothing it gives up after 15 write limits; the disk then stays taken
// until it answers or the process ends.
func Open(disk Disk, o Options) (*Store, error) {
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	if o.WriteLimit == 0 {
		o.WriteLimit = writeLimit
	}
	if o.Clock == nil {
		o.Clock = clock.System()
	}
	s := &Store{disk: disk, claim: claim{clock: o.Clock}, guard: newGuard(o.WriteLimit, o.Extra), closed: make(chan struct{})}
	done := make(chan error, 1)
	go func() { done <- s.open(o) }()
	limit := openLimit * o.WriteLimit
	err := await(done, limit)
	for read := int64(0); err == errLate && s.guard.read.Load() > read; { // a large state on a slow disk
		read = s.guard.read.Load()
		err = await(done, limit)
	}
	if err == errLate {
		err = s.guard.fail(fmt.Errorf("timed out after %v: check whether the disk is hung", limit))
		go func() {
			if <-done == nil {
				_ = s.vol.Close()
			}
		}()
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", disk, err)
	}
	s.start(o)
	return s, nil
}

func (s *Store) open(o Options) error {
	fresh, err := NewIdentity(o.Node).record()
	if err != nil {
		return err
	}
	vol, records, err := s.disk.Open(fresh)
	if err != nil {
		return err
	}
	s.vol = claimedVolume{vol, &s.claim}
	if id, err := identityIn(records); err == nil && id.GivenUp {
		if records, err = empty(vol, records, fresh); err != nil {
			return errors.Join(err, vol.Close())
		}
	}
	if lock := records[claimKey]; lock != nil && string(lock) != vol.Lock() {
		s.claim.from = time.Now().Add(claimWait)
	}
	if err := s.load(records, o); err != nil {
		return errors.Join(err, vol.Close())
	}
	return nil
}

func (s *Store) load(records Records, o Options) error {
	var err error
	if s.id, err = identityIn(records); err != nil {
		return err
	}
	s.id.Node = cmp.Or(o.Node, s.id.Node)
	if s.log, err = newLog(s.vol, s.guard, records); err != nil {
		return damaged(err)
	}
	s.Stable, err = newStable(records, func(r Records) error {
		return s.guard.write("store vote", func() error { return s.vol.Write(r) })
	})
	if err != nil {
		return damaged(err)
	}
	s.snaps = &snapshots{vol: s.vol, guard: s.guard, entries: s.log, readable: o.Readable, log: o.Logger.Named("snapshot")}
	if err := s.snaps.load(records); err != nil {
		return err
	}
	s.Logs, s.Snapshots = s.log, s.snaps
	s.id.Incarnation++
	return nil
}

// start begins to watch the disk.
func (s *Store) start(o Options) {
	s.background.Go(func() {
		select {
		case <-s.guard.dead:
			if o.Failed != nil {
				o.Failed(s.guard.broken())
			}
		case <-s.closed:
		}
	})
	s.repeat(nil, func() {
		if err := s.guard.try("check the data directory", s.vol.Check); err != nil {
			_ = s.guard.fail(err)
		}
		s.keepClaim()
		s.snaps.look()
	})
	if o.Slow != nil {
		s.background.Go(func() {
			for {
				select {
				case <-s.guard.slowed:
					o.Slow()
				case <-s.guard.dead:
					return
				case <-s.closed:
					return
				}
			}
		})
	}
	if o.Snapshot != nil {
		var again time.Time
		s.repeat(s.log.grown, func() {
			trailing, due := s.due()
			if !due || time.Now().Before(again) {
				return
			}
			last := s.snaps.newest().ID
			o.Snapshot(trailing)
			if s.snaps.newest().ID == last { // perhaps it did not fit, and the next will not
				again = time.Now().Add(retryPause)
			}
		})
	}
}

// repeat calls f every second, and at each value from soon, until the store is
// closed or the disk dead.
func (s *Store) repeat(soon <-chan struct{}, f func()) {
	s.background.Go(func() {
		tick := time.NewTimer(clock.UntilTick(lookEvery))
		defer tick.Stop()
		for !s.over.Load() { // a tick that is due must not win against Close, which waits for one write only
			select {
			case <-tick.C:
				tick.Reset(clock.UntilTick(lookEvery))
				f()
			case <-soon:
				f()
			case <-s.guard.dead:
				return
			case <-s.closed:
				return
			}
		}
	})
}

// due reports whether it is time for a snapshot, and how many entries it should
// leave: some more than those behind the last one, because others arrive until it is
// written.
func (s *Store) due() (trailing uint64, due bool) {
	newest := s.snaps.newest()
	count, size := s.log.since(newest.Index)
	return max(count+count/2, leastEntries), newest.damaged || size >= max(logSize, newest.Size/4)
}

// Metrics returns how long writes took, with the time in which they waited for others, and
// how large the log and the newest snapshot are, in bytes.
func (s *Store) Metrics() (writes *metric.Histogram, log, snapshot int64) {
	_, log = s.log.since(0)
	return s.guard.took, log, s.snaps.newest().Size
}

// Identity returns whose disk this is.
func (s *Store) Identity() Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id.clone()
}

// SetIdentity stores id durably, with the format that this version writes. One call at
// a time.
func (s *Store) SetIdentity(id Identity) error {
	id.Format = format
	r, err := id.record()
	if err != nil {
		return err
	}
	if err := s.guard.write("store identity", func() error { return s.vol.Write(r) }); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.id = id.clone()
	return nil
}

// empty replaces all records by fresh. Files that no record lists are removed when the
// snapshots are loaded.
func empty(vol Volume, records, fresh Records) (Records, error) {
	all := maps.Clone(fresh)
	for key := range records {
		if fresh[key] == nil {
			all[key] = nil
		}
	}
	return fresh, vol.Write(all)
}

// Last returns the last entry that is in the log or in a snapshot.
func (s *Store) Last() (term, index uint64) {
	newest := s.snaps.newest()
	term, index = newest.Term, newest.Index
	var e raft.Log
	if last, err := s.Logs.LastIndex(); err == nil && last >= index && s.Logs.GetLog(last, &e) == nil {
		term, index = e.Term, e.Index
	}
	return term, index
}

// HasState reports whether raft has ever run on this disk.
func (s *Store) HasState() (bool, error) {
	return raft.HasExistingState(s.Logs, s.Stable, s.Snapshots)
}

// EndSnapshots gives up those that are being written, or read for another member, and
// all later ones. raft does not stop before they have ended, which may take minutes.
func (s *Store) EndSnapshots() { s.snaps.ended.Store(true) }

// Close gives the disk back. Writes under way end first; if they hang, the disk
// stays taken until it answers or the process ends. Closing again does nothing.
func (s *Store) Close() error {
	if !s.over.CompareAndSwap(false, true) {
		return nil
	}
	close(s.closed)
	quiet, done := make(chan error), make(chan error, 1)
	go func() {
		s.background.Wait()
		close(quiet)
		s.release()
		done <- s.guard.last(s.vol.Close)
	}()
	err := await(quiet, s.guard.limit)
	if err == nil { // the release is a write with a limit of its own
		err = await(done, s.guard.limit)
	}
	if err != errLate {
		return err
	}
	return fmt.Errorf("close %s: %w: timed out after %v", s.disk, ErrDisk, s.guard.limit)
}

func randomID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}
