package membership

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// ErrRemoved stops a node that is no longer a member of its cluster. At its next start, the node joins with an empty
// data directory.
var ErrRemoved = errors.New("was removed from its cluster")

// Server describes one Raft identity and the process that last ran with it.
type Server = raftstore.Server

// identityStore holds this server's identity and its descriptions of other servers. Both are stored on disk, so that
// they are available after a restart even if no other node responds. It is safe for concurrent use.
type identityStore struct {
	store          *raftstore.Store
	writeSemaphore chan struct{} // serializes updates; a semaphore and not a mutex, because a disk write may be slow

	mu            sync.Mutex
	id            raftstore.Identity
	writesEnabled bool // false until the cluster is resolved, because the directory may be a copy
}

func newIdentityStore(store *raftstore.Store) *identityStore {
	return &identityStore{store: store, id: store.Identity(), writeSemaphore: make(chan struct{}, 1)}
}

// identity returns the current identity. The caller must not modify its map.
func (s *identityStore) identity() raftstore.Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id
}

func (s *identityStore) serverID() string { return s.identity().ServerID }

func (s *identityStore) clusterID() string { return s.identity().Cluster }

// update changes the identity, first on disk and then in memory. change reports whether it modified its argument.
func (s *identityStore) update(change func(*raftstore.Identity) bool) error {
	s.writeSemaphore <- struct{}{}
	defer func() { <-s.writeSemaphore }()
	id := s.identity()
	id.Servers = maps.Clone(id.Servers)
	if !change(&id) {
		return nil
	}
	s.mu.Lock()
	active := s.writesEnabled
	s.mu.Unlock()
	if active {
		if err := s.store.SetIdentity(id); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.id = id
	return nil
}

func (s *identityStore) enableWrites() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writesEnabled = true
}

// activate enables disk writes and stores id as the identity. It keeps the descriptions of other servers that were
// learned since id was read.
func (s *identityStore) activate(id raftstore.Identity) error {
	s.enableWrites()
	return s.update(func(current *raftstore.Identity) bool {
		learned := current.Servers
		*current = id
		current.Servers = maps.Clone(id.Servers)
		for serverID, server := range learned {
			if (serverReport{Server: server}).supersedes(current.Servers[serverID]) {
				current.Servers[serverID] = server
			}
		}
		return true
	})
}

// markForReset marks the data directory to be emptied at the next start. It always returns an error that stops the
// node: ErrRemoved with reason, or the failure of the write. It is for a directory whose lease data lives on elsewhere.
func (s *identityStore) markForReset(reason error) error {
	return s.markForResetInto(nil, reason, false)
}

// markForBackupAndReset is like markForReset, but a member writes a backup before it empties the directory. It is for a
// cluster that was replaced or lost, because an operator's mistake supplies the same evidence.
func (s *identityStore) markForBackupAndReset(reason error) error {
	return s.markForResetInto(nil, reason, true)
}

// markForResetInto stores the mark, and in the same write the identity that the emptied directory gets. If next is nil,
// the directory belongs to no cluster. A former member may then join a cluster, but forms none without a registry.
func (s *identityStore) markForResetInto(next *raftstore.Identity, reason error, backup bool) error {
	if backup && s.identity().Member {
		reason = fmt.Errorf("%w; the next start keeps any lease data as %s in the data directory", reason, raftstore.DiscardedFiles)
	}
	if id := s.identity(); id.Member || id.Emptied {
		next = cmp.Or(next, &raftstore.Identity{})
		next.Emptied = true
	}
	s.enableWrites()
	err := s.update(func(id *raftstore.Identity) bool {
		backupIsDue := id.ResetOnStart && !id.SkipBackup
		id.ResetOnStart, id.SkipBackup, id.AfterReset = true, !backup && !backupIsDue, next
		return true
	})
	if err != nil {
		return err
	}
	return fmt.Errorf("node %q %w: %w", s.identity().Node, ErrRemoved, reason)
}

// markOpposed stores Identity.Opposed, although the cluster is not resolved yet.
func (s *identityStore) markOpposed() error {
	s.enableWrites()
	return s.update(func(id *raftstore.Identity) (changed bool) {
		changed, id.Opposed = !id.Opposed, true
		return changed
	})
}

// serverReport is a description of a server from a probe response.
type serverReport struct {
	Server
	firstHand bool // the server described itself; false if another server relayed the description
}

// learn stores the reports that supersede the known descriptions.
func (s *identityStore) learn(reports ...serverReport) error {
	return s.update(func(id *raftstore.Identity) (changed bool) {
		for _, report := range reports {
			if report.ID == "" || report.ID == id.ServerID || !report.supersedes(id.Servers[report.ID]) {
				continue
			}
			if id.Servers == nil {
				id.Servers = map[string]Server{}
			}
			id.Servers[report.ID] = report.Server
			changed = true
		}
		return changed
	})
}

// supersedes reports whether r is newer than known. A later incarnation always is. A process finds its address and
// location some time after it starts, so a first-hand report replaces a description of the same incarnation. A relayed
// report may be stale, and can only fill gaps.
func (r serverReport) supersedes(known Server) bool {
	switch {
	case r.Incarnation == 0 || r.Incarnation != known.Incarnation:
		return r.Incarnation > known.Incarnation
	case r.firstHand:
		return r.Address != known.Address || r.Place != known.Place || r.Machine != known.Machine ||
			r.Zone != known.Zone || r.MaxFormatLevel != known.MaxFormatLevel
	}
	// A build of format level 0 omits the level when it relays a report.
	return r.MaxFormatLevel > known.MaxFormatLevel || (known.Address == "" && r.Address != "")
}
