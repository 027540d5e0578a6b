package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/raftlease/raftlease/internal/base/fsync"
)

// ErrLegacy is returned by Open for a directory of the first release, in which raft.db is a raft-boltdb file.
// Directory.Migrate converts such a directory. The error also matches ErrVersion.
var ErrLegacy = Mark(ErrVersion, errors.New("the directory has the format of the first release: start a node on it once to migrate it"))

// Legacy is the content of a directory of the first release.
type Legacy struct {
	Stable    Records     // raft's stable store
	Log       []*raft.Log // in index order
	Snapshots string      // the path of raft.FileSnapshotStore's directory
}

// Migrated is the content of a directory after its migration from the first release.
type Migrated struct {
	Identity Identity

	// Term is the highest term that the server has seen. The server is treated as having voted in that term.
	Term uint64

	Snapshot raft.SnapshotMeta // Index is 0 if there is no snapshot
	State    []byte            // the content of the snapshot
	Log      []*raft.Log
}

// Migrate replaces a directory of the first release with the result of convert. It does not write to the original
// files. The new snapshot and table are made durable beside them, and one rename then replaces raft.db. The next Open
// removes the old snapshots.
func (d Directory) Migrate(convert func(Legacy) (Migrated, error)) error {
	switch err := d.migrate(convert); {
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("migrate %s: %w", d, errInUse)
	case err != nil:
		return fmt.Errorf("migrate %s: %w", d, withOperatorAdvice(err))
	}
	return nil
}

func (d Directory) migrate(convert func(Legacy) (Migrated, error)) error {
	dir := string(d)
	old := &table{path: filepath.Join(dir, dbFile)}
	legacy := Legacy{Snapshots: filepath.Join(dir, snapshotDir)}
	// The first, read-only pass verifies the pages before bbolt walks them. The second pass holds the exclusive lock.
	for _, readOnly := range []bool{true, false} {
		if err := old.open(readOnly); err != nil {
			return err
		}
		defer old.db.Close()
		var err error
		legacy.Log = nil
		legacy.Stable, err = readBoltStore(old.file, func(e *raft.Log) error {
			legacy.Log = append(legacy.Log, e)
			return nil
		})
		// A process that held the lock before may have migrated the directory, and written to it since.
		if checkSameFile(old.file) != nil {
			return errInUse
		}
		if err == nil && readOnly {
			err = old.db.Close()
		}
		if err != nil {
			return fmt.Errorf("file %s: %w", dbFile, err)
		}
	}
	if err := makeDir(legacy.Snapshots, nil); err != nil {
		return err
	}
	m, err := convert(legacy)
	if err != nil {
		return err
	}
	records, err := m.writeSnapshotAndEncode(legacy.Snapshots)
	if err != nil {
		return err
	}
	next, err := writeTempTable(dir, records)
	if err != nil {
		return err
	}
	defer os.Remove(next)
	if runtime.GOOS == "windows" { // Windows cannot replace an open file
		_ = old.db.Close() // if it stays open, the rename fails
	}
	if err := os.Rename(next, old.path); err != nil {
		return err
	}
	return fsync.Dir(dir)
}

// writeSnapshotAndEncode writes the snapshot file durably, and returns the records for the new table.
func (m Migrated) writeSnapshotAndEncode(snapshots string) (Records, error) {
	m.Identity.Format = currentFormat
	records, err := m.Identity.encode()
	if err != nil {
		return nil, err
	}
	for _, e := range m.Log {
		records[entryKey(e.Index)] = encodeEntry(e)
	}
	if m.Term > 0 {
		// No real candidate is named "migrated", so the server refuses to vote again in this term.
		vote := voteState{Term: m.Term, VoteTerm: m.Term, Candidate: []byte("migrated"), Promised: m.Term}
		records[voteKey], err = json.Marshal(vote)
		if err != nil {
			return nil, err
		}
	}
	if m.Snapshot.Index == 0 {
		return records, nil
	}
	s := snapshot{SnapshotMeta: m.Snapshot, Sum: crc32.Checksum(m.State, castagnoli)}
	s.ID, s.Size = fmt.Sprintf("%d-%d-migrated", s.Term, s.Index), int64(len(m.State))
	records[snapshotsKey], err = json.Marshal([]snapshot{s})
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(snapshots, s.ID), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(m.State)
	return records, errors.Join(err, f.Sync(), f.Close(), fsync.Dir(snapshots))
}
