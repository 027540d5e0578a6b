package backup

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/membership"
)

const (
	// maxRecordBytes bounds the size of a lease record in a snapshot, without its data.
	maxRecordBytes = 300
	// savedIndexGap separates the log of a cluster from that of the successor which starts with its saved data, so that
	// a watcher notices that the grants have ended. The data is exact, so restoreIndexGap is not needed. That gap would
	// take revisions beyond 2^53 after 8,192 restarts.
	savedIndexGap = 1 << 10
	// noData is the saved data of a cluster without any. It reveals nothing, so it needs no key.
	noData = "none"
)

// Keeper implements membership.DataKeeper. The saved data is a backup without grants, compressed with gzip, sealed, and
// encoded in base64.
type Keeper struct {
	Store *raftstore.Store
	State func() *state.Snapshot // the applied state; called only after Raft has started
	Keys  func() [][keySize]byte // one key for each of the node's secrets
}

// Check implements membership.DataKeeper.
func (k Keeper) Check() error {
	s := k.State()
	names, data := s.Size()
	switch {
	case data == 0:
		return nil
	case len(k.Keys()) == 0:
		return membership.ErrNoSecret
	case data+names*maxRecordBytes < membership.MaxSavedBytes-maxHeaderSize:
		return nil
	}
	_, err := k.compress(s, s.Index(), time.Now())
	return err
}

// Save implements membership.DataKeeper.
func (k Keeper) Save(origin string, now time.Time) (saved string, nextToken uint64, err error) {
	applied := k.State()
	m := state.New(k.Store.Identity().Cluster)
	first, err := k.Store.Logs.FirstIndex()
	if err := errors.Join(err, m.Replace(applied)); err != nil {
		return "", 0, err
	}
	// The applied state lacks acknowledged entries if the process has just restarted. Entries before first that it
	// lacks are not commands, because a snapshot includes them.
	if err := applyLog(m, k.Store, max(applied.Index()+1, first)); err != nil {
		return "", 0, err
	}
	s, keys := m.Snapshot(), k.Keys()
	if _, data := s.Size(); data == 0 {
		return noData, s.NextToken(), nil
	}
	if len(keys) == 0 {
		return "", 0, membership.ErrNoSecret
	}
	_, last := k.Store.LastEntry()
	compressed, err := k.compress(s, last, now)
	if err != nil {
		return "", 0, err
	}
	return base64.StdEncoding.EncodeToString(seal(compressed, keys, origin)), s.NextToken(), nil
}

// compress returns a compressed backup of the data in s, at this log index.
func (k Keeper) compress(s *state.Snapshot, index uint64, now time.Time) ([]byte, error) {
	id := k.Store.Identity()
	b := Backup{Saved: now.UTC(), Node: id.Node, Ancestry: membership.AncestryOf(id), State: s.Successor(id.Cluster, index)}
	var out limitedBuffer
	w := gzip.NewWriter(&out)
	if err := errors.Join(b.Write(w), w.Close()); err != nil {
		return nil, membership.ErrTooLarge // only limitedBuffer can fail
	}
	return out.content, nil
}

// limitedBuffer fails at membership.MaxSavedBytes, which ends the compression of a large state early.
type limitedBuffer struct{ content []byte }

// Write implements io.Writer.
func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(b.content)+len(p) > membership.MaxSavedBytes {
		return 0, membership.ErrTooLarge
	}
	b.content = append(b.content, p...)
	return len(p), nil
}

// Open implements membership.DataKeeper.
func (k Keeper) Open(saved, origin string) (*membership.SavedData, error) {
	if saved == noData {
		return nil, nil
	}
	b, err := readSaved(saved, k.Keys(), origin)
	if err != nil {
		return nil, err
	}
	index := b.State.Index() + savedIndexGap
	install := func(id raftstore.Identity) error {
		return k.Store.Reset(id, replica.Voters(id.ServerID), index, func(w io.Writer) error {
			return b.State.Successor(id.Cluster, index).Write(w)
		})
	}
	return &membership.SavedData{At: b.Saved, Index: index, Install: install}, nil
}

func readSaved(saved string, keys [][keySize]byte, origin string) (Backup, error) {
	sealed, err := base64.StdEncoding.DecodeString(saved)
	if err != nil {
		return Backup{}, fmt.Errorf("%w: %w", errDamaged, err)
	}
	compressed, err := unseal(sealed, keys, origin)
	if err != nil {
		return Backup{}, err
	}
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return Backup{}, wrapReadError(err)
	}
	return Read(r)
}
