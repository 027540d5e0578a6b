package membership

import (
	"maps"
	"sync"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// Server is one disk and where its process is reached.
type Server = raftstore.Server

// identityStore holds this server's identity and its knowledge of other servers. Both are stored on disk, for a start
// at which no other node responds. It is safe for concurrent use.
type identityStore struct {
	store   *raftstore.Store
	writing chan struct{} // capacity 1: not a lock, because a disk may take long

	mu     sync.Mutex
	id     raftstore.Identity
	active bool // this disk takes part; nothing is written before, since it may be a copy
}

// identity returns the current identity. The caller must not modify its map.
func (b *identityStore) identity() raftstore.Identity {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.id
}

// update changes the identity, first on disk and then in memory. change reports whether it modified its argument.
func (b *identityStore) update(change func(*raftstore.Identity) bool) error {
	b.writing <- struct{}{}
	defer func() { <-b.writing }()
	id := b.identity()
	id.Servers = maps.Clone(id.Servers)
	if !change(&id) {
		return nil
	}
	b.mu.Lock()
	entered := b.active
	b.mu.Unlock()
	if entered {
		if err := b.store.SetIdentity(id); err != nil {
			return err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.id = id
	return nil
}

// activate stores id as the identity from now on, merged with the addresses that were learned in the meantime.
func (b *identityStore) activate(id raftstore.Identity) error {
	b.mu.Lock()
	b.active = true
	b.mu.Unlock()
	return b.update(func(now *raftstore.Identity) bool {
		learned := now.Servers
		*now = id
		now.Servers = maps.Clone(id.Servers)
		for serverID, s := range learned {
			if (serverReport{Server: s}).supersedes(now.Servers[serverID]) {
				now.Servers[serverID] = s
			}
		}
		return true
	})
}

// markForReset makes this disk an empty one, of another server, at the next start.
func (b *identityStore) markForReset() error {
	b.mu.Lock()
	b.active = true
	b.mu.Unlock()
	return b.update(func(id *raftstore.Identity) bool {
		id.GivenUp = true
		return true
	})
}

// serverReport is a description of a server from a probe response.
type serverReport struct {
	Server
	firstHand bool
}

// learn stores the reports that supersede what is known.
func (b *identityStore) learn(reports ...serverReport) error {
	return b.update(func(id *raftstore.Identity) (news bool) {
		for _, s := range reports {
			if s.Disk == "" || s.Disk == id.Disk || !s.supersedes(id.Servers[s.Disk]) {
				continue
			}
			if id.Servers == nil {
				id.Servers = map[string]Server{}
			}
			id.Servers[s.Disk], news = s.Server, true
		}
		return news
	})
}

// supersedes reports whether r is newer than known. A later incarnation always is. A process finds its address and
// location some time after it starts, so a first-hand report replaces a description of the same incarnation. A relayed
// report may be stale, and can only fill gaps.
func (s serverReport) supersedes(known Server) bool {
	switch {
	case s.Incarnation == 0 || s.Incarnation != known.Incarnation:
		return s.Incarnation > known.Incarnation
	case s.firstHand:
		return s.Address != known.Address || s.Place != known.Place || s.Machine != known.Machine || s.Zone != known.Zone || s.Reads != known.Reads
	}
	return s.Reads > known.Reads || known.Address == "" && s.Address != "" // a build of level 0 passes on no levels
}
