package raftlease

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/backup"
	"github.com/raftlease/raftlease/internal/dispatch"
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/lease"
)

// SaveSnapshot writes a backup to w, with everything that was acknowledged, by whichever
// node, before the call. The cluster goes on meanwhile. A backup is complete only if the
// error is nil; what reads it refuses any other.
func (n *Node) SaveSnapshot(ctx context.Context, w io.Writer) error {
	ctx, cancel := n.calls.While(ctx)
	defer cancel()
	f, err := n.local(ctx)
	if err == nil {
		err = n.catchUp(ctx)
	}
	if err == nil {
		b := backup.Backup{Saved: time.Now().UTC(), Node: n.cfg.ID, Past: membership.PastOf(n.members.Identity()), State: f.state.Snapshot()}
		err = b.Write(writerUntil{ctx, w})
	}
	if err != nil {
		return fmt.Errorf("save snapshot: %w", err)
	}
	return nil
}

// writerUntil writes until ctx ends.
type writerUntil struct {
	ctx context.Context
	w   io.Writer
}

// Write implements io.Writer.
func (u writerUntil) Write(p []byte) (int, error) {
	if err := dispatch.Ended(u.ctx); err != nil {
		return 0, err
	}
	return u.w.Write(p)
}

// SnapshotInfo tells what a backup has, or a data directory.
type SnapshotInfo struct {
	Saved     time.Time     // by the clock of Node; zero for a directory
	Node      string        // the node that it is from
	Cluster   string        // its cluster
	Index     uint64        // of the last log entry in it
	Names     int           // that have a lease or data
	WithData  int           // names that have data
	Data      int           // bytes of it
	Leases    int           // that were live: no new cluster takes them over
	Longest   time.Duration // ttl of these leases
	NextToken uint64
	Others    []Member // for a directory: the other members of the cluster, as the node knew them
}

func infoOf(b backup.Backup) SnapshotInfo {
	i := SnapshotInfo{
		Saved: b.Saved, Node: b.Node, Cluster: b.Clusters[len(b.Clusters)-1], Index: b.State.Index(),
		Leases: b.State.Live(), Longest: b.State.Longest(), NextToken: b.State.NextToken(),
	}
	i.Names, i.Data = b.State.Size()
	for l := range b.State.All("") {
		if len(l.Data) > 0 {
			i.WithData++
		}
	}
	return i
}

// InspectSnapshot reads a backup to its end, and returns an error for one that
// RestoreSnapshot would refuse.
func InspectSnapshot(r io.Reader) (SnapshotInfo, error) {
	b, err := backup.Read(r)
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("inspect snapshot: %w", err)
	}
	return infoOf(b), nil
}

// RestoreSnapshot makes dir, which has to be missing or empty, a data directory with which
// a new cluster begins: that of the node that is opened with it, and of all that join it.
// Data is there as it was, and no lease. Tokens are larger than any that the last cluster
// handed out.
//
// wait is for how long leases of the last cluster may still be believed in: the longest ttl
// in use. Nothing is granted before that has passed after the start of the node, and at least
// 30 s. A wait below the ttl of a lease in the backup is lease.ErrInvalid. If all nodes have
// been down for long enough, Recover on dir afterwards sets a shorter one.
//
// A backup that is cut off, damaged, of something else or of a later format is refused
// before anything is written.
func RestoreSnapshot(dir string, r io.Reader, wait time.Duration) (SnapshotInfo, error) {
	i, err := restore(dir, r, wait)
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("restore snapshot: %w", err)
	}
	return i, nil
}

func restore(dir string, r io.Reader, wait time.Duration) (SnapshotInfo, error) {
	b, err := backup.Read(r)
	if err != nil {
		return SnapshotInfo{}, err
	}
	if err := checkWait(wait, b); err != nil {
		return SnapshotInfo{}, err
	}
	disk, err := raftstore.Open(raftstore.Directory(dir), raftstore.Options{Node: b.Node})
	if err != nil {
		return SnapshotInfo{}, err
	}
	if backup.Empty(disk) {
		err = b.Begin(disk, wait)
	} else {
		err = raftstore.Mark(ErrDirectory, fmt.Errorf("data directory %s belongs to a node: choose one that is missing or empty", dir))
	}
	return infoOf(b), errors.Join(err, disk.Close())
}

// InspectDirectory tells what Recover would make of the data directory of a stopped node.
func InspectDirectory(dir string) (SnapshotInfo, error) {
	i, err := survivor(dir, func(*raftstore.Store, backup.Backup) error { return nil })
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("inspect data directory: %w", err)
	}
	return i, nil
}

// Recover is for a cluster that has lost the majority of its voters for good. It makes the
// data directory of a stopped node, which has survived, one with which a new cluster begins,
// as RestoreSnapshot does with a backup. What others had acknowledged and this node had
// not heard of is lost.
//
// The other former members must not run without reaching this node: where they are a
// majority, the last cluster would go on beside the new one. One that reaches it gives its
// data up and joins.
func Recover(dir string, wait time.Duration) (SnapshotInfo, error) {
	i, err := survivor(dir, func(disk *raftstore.Store, b backup.Backup) error {
		if err := checkWait(wait, b); err != nil {
			return err
		}
		return b.Begin(disk, wait)
	})
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("recover cluster: %w", err)
	}
	return i, nil
}

// survivor calls f with the disk in dir and what it has.
func survivor(dir string, f func(*raftstore.Store, backup.Backup) error) (SnapshotInfo, error) {
	if raftstore.Directory(dir).Missing() {
		return SnapshotInfo{}, raftstore.Mark(ErrDirectory, fmt.Errorf("%s is no data directory of a node", dir))
	}
	disk, err := raftstore.Open(raftstore.Directory(dir), raftstore.Options{})
	if err != nil {
		return SnapshotInfo{}, err
	}
	var i SnapshotInfo
	id := disk.Identity()
	b, err := backup.Of(disk)
	if err == nil {
		i = infoOf(b)
		for _, s := range id.Servers {
			i.Others = append(i.Others, Member{ID: s.Node, Address: s.Address, Server: s.Disk})
		}
		slices.SortFunc(i.Others, func(a, b Member) int { return strings.Compare(a.ID+a.Server, b.ID+b.Server) })
		err = f(disk, b)
	}
	return i, errors.Join(err, disk.Close())
}

func checkWait(wait time.Duration, b backup.Backup) error {
	var f lease.Faults
	if wait <= 0 || wait < b.State.Longest() {
		f.Add("wait", wait, fmt.Sprintf("the longest ttl in use: a lease may be believed in for so long. The longest known of was %v", b.State.Longest()))
	}
	return f.Err()
}
