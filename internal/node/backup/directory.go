package backup

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/history"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/membership"
)

// ErrNoState is matched by the error for a directory without the state of a cluster, as opposed to an unreadable one.
var ErrNoState = errors.New("no state of a cluster")

// OpenStopped opens the data directory of a stopped node with the state that it has, even if the node would discard that
// at its next start. Unless writable is set, nothing in the directory changes.
func OpenStopped(dir raftstore.Directory, writable bool) (*raftstore.Store, error) {
	if dir.Missing() {
		return nil, raftstore.Mark(ErrNoState, raftstore.Mark(raftstore.ErrDirectory, fmt.Errorf("%s is not a raftlease data directory", string(dir))))
	}
	disk := dir.ReadOnly()
	if writable {
		disk = dir
	}
	return raftstore.Open(disk, raftstore.Options{TolerateStalls: true, KeepState: true})
}

// FromDirectory is like FromStore for the data directory of a stopped node, which it does not change.
func FromDirectory(dir raftstore.Directory) (Backup, error) {
	disk, err := OpenStopped(dir, false)
	if err != nil {
		return Backup{}, err
	}
	b, err := FromStore(disk)
	if err != nil {
		err = fmt.Errorf("%s: %w", dir, NameKeptBackups(err, dir))
	}
	return b, errors.Join(err, disk.Close())
}

// NameKeptBackups adds the backups that a node has kept in dir to the error from reading its state.
func NameKeptBackups(err error, dir raftstore.Directory) error {
	if kept := dir.Discarded(); len(kept) > 0 {
		return fmt.Errorf("%w; it has backups of earlier lease data, which you can restore: %s", err, strings.Join(kept, ", "))
	}
	return err
}

// FromStore returns the state of a stopped node, with all entries of its log applied. The last entries may never have
// been committed. Applying them is safe, because their callers were told at most that the outcome is unknown (G6).
func FromStore(disk *raftstore.Store) (b Backup, err error) {
	id := disk.Identity()
	b = Backup{Node: id.Node, Ancestry: membership.AncestryOf(id)}
	m, past := state.New(id.Cluster), history.New()
	if !id.Member {
		return b, raftstore.Mark(ErrNoState, errors.New("the directory does not belong to a cluster member"))
	}
	snapshots, err := disk.Snapshots.List()
	if err != nil {
		return b, err
	}
	next := uint64(1)
	for _, s := range snapshots { // List returns at most one snapshot
		_, r, err := disk.Snapshots.Open(s.ID)
		if err != nil {
			return b, err
		}
		snapshot, err := state.ReadSnapshot(r)
		if err := errors.Join(err, r.Close()); err != nil {
			return b, err
		}
		if err := m.Replace(snapshot); err != nil {
			return b, err
		}
		past.Restore(snapshot.Notes)
		next = s.Index + 1
	}
	// The first snapshot of a restored cluster has data that is older than any entry of its log.
	if _, data := m.Snapshot().Size(); data > 0 && past.LastWrite().IsZero() && m.Index() != id.StartIndex {
		past.SetLastWrite(timeOfEntryNear(disk, next))
	}
	if err := applyLog(m, past, disk, next); err != nil {
		return b, err
	}
	b.State, b.LastWrite = m.Snapshot(), past.LastWrite()
	return b, nil
}

// timeOfEntryNear returns when the leader wrote the entry at index, or else the one before it. It stands for the last write
// in a snapshot that does not record it. It returns the zero time if the log has neither entry.
func timeOfEntryNear(disk *raftstore.Store, index uint64) time.Time {
	var l raft.Log
	if disk.Logs.GetLog(index, &l) != nil && disk.Logs.GetLog(index-1, &l) != nil {
		return time.Time{}
	}
	return l.AppendedAt
}

// OfDiscarded returns a function that writes the state of a stopped member as a backup file, or nil if the state has no
// lease data. It implements raftstore.Options.Backup.
func OfDiscarded(disk *raftstore.Store) (func(io.Writer) error, error) {
	b, err := FromStore(disk)
	if err != nil {
		return nil, err
	}
	if _, data := b.State.Size(); data == 0 {
		return nil, nil
	}
	b.Saved = time.Now().UTC()
	return b.Write, nil
}

// applyLog applies the entries of the log to m, starting at the index next, and notes their last write in past.
func applyLog(m *state.Machine, past *history.Log, disk *raftstore.Store, next uint64) error {
	_, last := disk.LastEntry()
	for ; next <= last; next++ {
		var l raft.Log
		if err := disk.Logs.GetLog(next, &l); err != nil {
			return fmt.Errorf("log entry %d: %w", next, err)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		e, err := state.DecodeEntry(l.Data)
		if err != nil {
			return fmt.Errorf("log entry %d: %w", next, err)
		}
		results := m.ApplyEntry(l.Index, l.Term, e)
		if history.WritesData(e.Commands, results) {
			past.SetLastWrite(l.AppendedAt)
		}
	}
	return nil
}
