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
	snapshotsKey  = "snapshots"
	snapshotsKept = 2
)

var (
	errGone  = errors.New("the file is missing")
	errEnded = errors.New("the node is stopping")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// snapshot is a complete one: its file has so many bytes with this checksum. The keys of
// raft.SnapshotMeta are raft's own file format, and a golden file pins them.
type snapshot struct {
	raft.SnapshotMeta
	Sum uint32 `json:"Sum"`

	damaged bool
}

// snapshots is raft's snapshot store. A file holds the state alone; what it is of,
// and that it is complete, stands in a record of the table. So it counts from one
// write on, and a file without a record is a leftover.
type snapshots struct {
	vol      Volume
	guard    *guard
	entries  *log
	readable func(io.Reader) error
	log      hclog.Logger
	begun    atomic.Int64 // keeps the ids of one millisecond apart
	ended    atomic.Bool  // none is written or read any more

	mu   sync.Mutex
	kept []snapshot // newest first
}

// load reads the list in records and removes leftovers. If the newest snapshot is
// damaged, the one before will do when the log leads from there to the same entry.
func (s *snapshots) load(records Records) error {
	if b := records[snapshotsKey]; b != nil {
		if err := json.Unmarshal(b, &s.kept); err != nil {
			return damaged(fmt.Errorf("list of snapshots: %w", err))
		}
	}
	if len(s.kept) == 0 {
		return s.clean()
	}
	err := s.check(s.kept[0])
	if errors.Is(err, ErrDamaged) {
		older := s.kept[1:]
		if len(older) == 0 || !s.entries.has(older[0]) || !s.entries.has(s.kept[0]) {
			return damaged(fmt.Errorf("%w, and the log does not reach back to an older snapshot", err))
		}
		s.log.Warn("snapshot is corrupt, recovering from the previous snapshot and the log", "err", err)
		if err = s.check(older[0]); err == nil {
			err = s.keep(older, nil)
		}
	}
	if err != nil {
		return advise(err)
	}
	return s.clean()
}

// check reads a whole snapshot.
func (s *snapshots) check(of snapshot) error {
	r, err := s.open(of)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r)
	return errors.Join(err, r.Close())
}

// look notices that somebody deleted the newest snapshot: the node could not start
// any more.
func (s *snapshots) look() {
	_ = s.guard.try("check the newest snapshot", func() error {
		newest := s.newest()
		files, err := s.vol.Files()
		if errors.Is(err, fs.ErrNotExist) || err == nil && !slices.Contains(files, newest.ID) {
			if newest.ID != "" && !newest.damaged {
				s.log.Warn("taking a new snapshot", "err", s.damage(newest, errGone))
			}
		}
		return nil
	})
}

// clean removes the files that are no snapshot.
func (s *snapshots) clean() error {
	files, err := s.vol.Files()
	for _, file := range files {
		if !s.has(file) {
			s.remove(file)
		}
	}
	return err
}

// remove removes a file. One that stays goes at the next start.
func (s *snapshots) remove(file string) {
	if err := s.guard.try("remove snapshot", func() error { return s.vol.Remove(file) }); err != nil {
		s.log.Warn("cannot remove snapshot", "err", err)
	}
}

// keep makes kept the list, in one write with other changes. It is called in the
// guard's turn, or before there is anybody else.
func (s *snapshots) keep(kept []snapshot, changes Records) error {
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
	s.kept = kept
	return nil
}

func (s *snapshots) list() []snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept
}

func (s *snapshots) has(id string) bool {
	return slices.ContainsFunc(s.list(), func(k snapshot) bool { return k.ID == id })
}

// newest returns the newest snapshot, the zero value when there is none.
func (s *snapshots) newest() snapshot {
	if kept := s.list(); len(kept) > 0 {
		return kept[0]
	}
	return snapshot{}
}

// List implements raft.SnapshotStore. It tells of the newest one only: raft would
// start from an older one also if the log does not reach back to it.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	if n := s.newest(); n.ID != "" {
		return []*raft.SnapshotMeta{&n.SnapshotMeta}, nil
	}
	return nil, nil
}

// Open implements raft.SnapshotStore.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	for _, k := range s.list() {
		if k.ID == id {
			r, err := s.open(k)
			return &k.SnapshotMeta, r, err
		}
	}
	return nil, nil, fmt.Errorf("snapshot %s no longer exists", id)
}

func (s *snapshots) open(of snapshot) (io.ReadCloser, error) {
	f, err := s.vol.Read(of.ID)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, s.damage(of, errGone)
	case err != nil: // too many open files, or no permission: that says nothing of the file
		return nil, fmt.Errorf("snapshot %s: %w", of.ID, err)
	}
	return &checked{ReadCloser: f, s: s, of: of, left: of.Size}, nil
}

// damage remembers that a snapshot cannot be read, for which a new one is the cure.
func (s *snapshots) damage(of snapshot, err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = slices.Clone(s.kept)
	for i := range s.kept {
		s.kept[i].damaged = s.kept[i].damaged || s.kept[i].ID == of.ID
	}
	return fmt.Errorf("snapshot %s: %w", of.ID, damage("%w", err))
}

// checked reads a snapshot and returns its last bytes only if all were right. So
// nobody who needs all of it takes a damaged one.
type checked struct {
	io.ReadCloser
	s    *snapshots
	of   snapshot
	left int64
	sum  uint32
}

// Read implements io.Reader.
func (c *checked) Read(p []byte) (int, error) {
	if c.s.ended.Load() {
		return 0, errEnded
	}
	n, err := c.ReadCloser.Read(p)
	c.s.guard.read.Add(int64(n))
	c.left -= int64(n)
	c.sum = crc32.Update(c.sum, castagnoli, p[:n])
	switch {
	case err != nil && err != io.EOF:
		return 0, c.s.damage(c.of, err)
	case c.left < 0, c.left > 0 && err == io.EOF, c.left == 0 && c.sum != c.of.Sum:
		return 0, c.s.damage(c.of, errors.New("size or checksum mismatch"))
	}
	return n, err
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if err := s.guard.broken(); err != nil {
		return nil, err
	}
	return &sink{s: s, snapshot: snapshot{SnapshotMeta: raft.SnapshotMeta{
		Version: v, ID: fmt.Sprintf("%d-%d-%d", term, index, time.Now().UnixMilli()+s.begun.Add(1)),
		Index: index, Term: term, Configuration: c, ConfigurationIndex: cIndex,
	}}}, nil
}
