package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	snapshotsKey         = "snapshots"
	maxRetainedSnapshots = 2
)

var (
	errFileMissing = damagef("the file is missing")
	errStopping    = errors.New("the node is stopping")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// snapshot describes a complete snapshot file, including its size and checksum. It is stored as JSON. The JSON keys of
// raft.SnapshotMeta are part of raft's own file format, and a golden file pins them.
type snapshot struct {
	raft.SnapshotMeta
	Sum uint32 `json:"Sum"`

	damaged bool
}

// snapshotStore implements raft.SnapshotStore. A snapshot file holds only the state. One table record lists the
// metadata of all complete snapshots. A single write therefore commits a snapshot, and a snapshot that is not listed is a
// leftover.
type snapshotStore struct {
	vol           Volume
	watchdog      *writeWatchdog
	log           *raftLog
	checkReadable func(io.Reader) error
	logger        hclog.Logger
	createdCount  atomic.Int64 // added to the time in snapshot IDs, so that IDs within one millisecond differ
	aborted       atomic.Bool  // no snapshot may be written or read any more

	mu       sync.Mutex
	retained []snapshot // newest first
}

// load reads the list of snapshots from records and removes leftover files. If the newest snapshot is damaged or
// unreadable, it falls back to the previous snapshot, provided that the log has all entries between the two.
func (s *snapshotStore) load(records Records) error {
	if b := records[snapshotsKey]; b != nil {
		if err := json.Unmarshal(b, &s.retained); err != nil {
			return withDamageAdvice(fmt.Errorf("list of snapshots: %w", err))
		}
	}
	if len(s.retained) == 0 {
		return s.removeLeftovers()
	}
	err := s.verify(s.retained[0])
	if s.retained[0].damaged {
		err = s.fallBack(err)
	}
	if err != nil {
		return withOperatorAdvice(err)
	}
	return s.removeLeftovers()
}

// fallBack discards the newest snapshot, which is unusable because of cause, if the previous one and the log hold the
// same state. Its error matches ErrDamaged only if another attempt at reading the snapshots cannot succeed.
func (s *snapshotStore) fallBack(cause error) error {
	newest, older := s.retained[0], s.retained[1:]
	if len(older) == 0 || !s.log.containsLastEntryOf(older[0]) || !s.log.containsLastEntryOf(newest) {
		return fmt.Errorf("%w, and the log does not reach back to an older snapshot", cause)
	}
	s.logger.Warn("snapshot is corrupt or unreadable, recovering from the previous snapshot and the log", "err", cause)
	if err := s.verify(older[0]); err != nil {
		if !errors.Is(cause, ErrDamaged) {
			return fmt.Errorf("%w, and %v", cause, err)
		}
		return err
	}
	if err := s.commitList(older, nil); err != nil {
		return err
	}
	s.remove(newest.ID)
	return nil
}

// verify reads a whole snapshot to check its size and checksum.
func (s *snapshotStore) verify(snap snapshot) error {
	r, err := s.open(snap)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r)
	return errors.Join(err, r.Close())
}

// checkNewestExists marks the newest snapshot as damaged if its file was deleted, because the node could not restart
// without it.
func (s *snapshotStore) checkNewestExists() {
	_ = s.watchdog.runWithTimeout("check the newest snapshot", func() error { // the next check tries again
		newest := s.newest()
		files, err := s.vol.Files()
		if errors.Is(err, fs.ErrNotExist) || (err == nil && !slices.Contains(files, newest.ID)) {
			if newest.ID != "" && !newest.damaged {
				s.logger.Warn("taking a new snapshot", "err", s.markDamaged(newest, errFileMissing))
			}
		}
		return nil
	})
}

// removeLeftovers removes the snapshots that are not listed. Files with other names are not the node's.
func (s *snapshotStore) removeLeftovers() error {
	files, err := s.vol.Files()
	for _, file := range files {
		if !s.isRetained(file) && (snapshotName.MatchString(file) || legacySnapshotName.MatchString(file)) {
			s.remove(file)
		}
	}
	return err
}

// remove deletes a file. If that fails, the next start deletes it.
func (s *snapshotStore) remove(file string) {
	if err := s.watchdog.runWithTimeout("remove snapshot", func() error { return s.vol.Remove(file) }); err != nil {
		s.logger.Warn("cannot remove snapshot", "err", err)
	}
}

// commitList stores kept as the list of snapshots, in one write with the other changes. It must be called inside
// writeWatchdog.write, or before other goroutines use the store.
func (s *snapshotStore) commitList(kept []snapshot, changes Records) error {
	b, err := json.Marshal(kept)
	if err != nil {
		return err
	}
	all := Records{snapshotsKey: b}
	maps.Copy(all, changes)
	if err := s.vol.Write(all); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retained = kept
	return nil
}

func (s *snapshotStore) list() []snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.retained
}

func (s *snapshotStore) isRetained(id string) bool {
	return slices.ContainsFunc(s.list(), func(k snapshot) bool { return k.ID == id })
}

// newest returns the newest snapshot, or the zero value if there is none.
func (s *snapshotStore) newest() snapshot {
	if kept := s.list(); len(kept) > 0 {
		return kept[0]
	}
	return snapshot{}
}

// List implements raft.SnapshotStore. It returns only the newest snapshot, because raft would start from an older one
// even if the log does not reach back to it.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	if n := s.newest(); n.ID != "" {
		return []*raft.SnapshotMeta{&n.SnapshotMeta}, nil
	}
	return nil, nil
}

// Open implements raft.SnapshotStore.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	for _, k := range s.list() {
		if k.ID == id {
			r, err := s.open(k)
			return &k.SnapshotMeta, r, err
		}
	}
	return nil, nil, fmt.Errorf("snapshot %s no longer exists", id)
}

func (s *snapshotStore) open(snap snapshot) (io.ReadCloser, error) {
	f, err := s.vol.Read(snap.ID)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, s.markDamaged(snap, errFileMissing)
	case err != nil: // for example too many open files or no permission, which does not mean damage
		return nil, fmt.Errorf("snapshot %s: %w", snap.ID, err)
	}
	return &verifyingReader{ReadCloser: f, store: s, snap: snap, bytesRemaining: snap.Size}, nil
}

// markDamaged records that a snapshot is unusable because of err, so that the store requests a new one. That is also
// right after a failed read, because the snapshot stays until the new one is complete.
func (s *snapshotStore) markDamaged(snap snapshot, err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retained = slices.Clone(s.retained)
	for i := range s.retained {
		s.retained[i].damaged = s.retained[i].damaged || s.retained[i].ID == snap.ID
	}
	return fmt.Errorf("snapshot %s: %w", snap.ID, err)
}

// verifyingReader reads a snapshot and withholds its last bytes unless the size and checksum match. A caller that needs
// the whole snapshot therefore never accepts a damaged one.
type verifyingReader struct {
	io.ReadCloser
	store          *snapshotStore
	snap           snapshot
	bytesRemaining int64
	sum            uint32
}

// Read implements io.Reader.
func (r *verifyingReader) Read(p []byte) (int, error) {
	if r.store.aborted.Load() {
		return 0, errStopping
	}
	n, err := r.ReadCloser.Read(p)
	r.store.watchdog.progressBytes.Add(int64(n))
	r.bytesRemaining -= int64(n)
	r.sum = crc32.Update(r.sum, castagnoli, p[:n])
	switch {
	case err != nil && err != io.EOF:
		return 0, r.store.markDamaged(r.snap, err)
	case r.bytesRemaining < 0, r.bytesRemaining > 0 && err == io.EOF, r.bytesRemaining == 0 && r.sum != r.snap.Sum:
		return 0, r.store.markDamaged(r.snap, damagef("size or checksum mismatch"))
	}
	return n, err
}

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if err := s.watchdog.failure(); err != nil {
		return nil, err
	}
	return &snapshotSink{store: s, snapshot: snapshot{SnapshotMeta: raft.SnapshotMeta{
		Version: v, ID: fmt.Sprintf("%d-%d-%012d", term, index, time.Now().UnixMilli()+s.createdCount.Add(1)),
		Index: index, Term: term, Configuration: c, ConfigurationIndex: cIndex,
	}}}, nil
}
