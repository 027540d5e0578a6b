package state

import (
	"fmt"
	"sync"

	"github.com/google/btree"
)

// Machine is the replicated state. Only one goroutine at a time may call ApplyEntry and Replace; all other methods are
// safe for concurrent use. Data slices are shared with arguments and results, and must not be modified.
type Machine struct {
	mu sync.RWMutex // guards contents
	contents
}

// btreeDegree is half the maximum number of leases in a tree node. A node is copied on its first write after a
// snapshot.
const btreeDegree = 32

// contents is the state that a Machine holds and a Snapshot captures.
type contents struct {
	clusterID  string
	index      uint64 // log index of the last applied entry
	nextToken  uint64 // token of the next grant; maxToken+1 when the tokens are exhausted
	liveGrants int
	dataBytes  int // total size of all lease data
	// leases holds immutable records in byte order of their names. Cloning the tree takes constant time, because nodes
	// are copied on write, so a snapshot of a million leases blocks no caller.
	leases *btree.BTreeG[*Lease]
}

func newContents(clusterID string) contents {
	byName := func(a, b *Lease) bool { return a.Name < b.Name }
	return contents{clusterID: clusterID, nextToken: 1, leases: btree.NewG(btreeDegree, byName)}
}

// store inserts or replaces the record l.
func (c *contents) store(l *Lease) {
	c.dataBytes += len(l.Data)
	if old, replaced := c.leases.ReplaceOrInsert(l); replaced {
		c.dataBytes -= len(old.Data)
	}
}

// get returns the record of name, or nil if there is none.
func (c *contents) get(name string) *Lease {
	l, _ := c.leases.Get(&Lease{Name: name})
	return l
}

// lookup returns a copy of the record of name, for callers outside the package.
func (c *contents) lookup(name string) (Lease, bool) {
	if l := c.get(name); l != nil {
		return *l, true
	}
	return Lease{}, false
}

// clone returns a copy-on-write copy of c. Later writes to one do not affect the other.
func (c *contents) clone() contents {
	v := *c
	v.leases = c.leases.Clone()
	return v
}

// New returns the empty state of a cluster. If clusterID is "", the machine adopts the ID of the first snapshot that it
// restores. New panics if the ID is longer than 255 bytes.
func New(clusterID string) *Machine {
	if len(clusterID) > maxNameLen {
		panic(fmt.Sprintf("state.New: cluster id has %d bytes, want at most %d", len(clusterID), maxNameLen))
	}
	return &Machine{contents: newContents(clusterID)}
}

// ApplyEntry executes the commands of one log entry in order, and returns one result for each. index is the entry's log
// index, which must be larger than every earlier one, and term is its raft.Log.Term.
func (m *Machine) ApplyEntry(index, term uint64, e Entry) []Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	results := make([]Result, 0, len(e.Commands))
	for len(results) < len(e.Commands) {
		c := e.Commands[len(results)]
		r := m.apply(index, term, e.Term, c)
		results = append(results, r)
		if rest := e.Commands[len(results):]; c.Kind == KindTogether && r.Code == OK {
			results = append(results, m.applyAtomically(index, term, e.Term, rest[:min(c.GroupSize(), uint64(len(rest)))])...)
		}
	}
	m.index = index
	return results
}

// Get returns the record of name. It returns false if the name is free and has no data.
func (m *Machine) Get(name string) (Lease, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.lookup(name)
}

// Live returns the number of live grants.
func (m *Machine) Live() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.liveGrants
}

// Size returns the number of records and the total size of their data in bytes.
func (m *Machine) Size() (names, data int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.leases.Len(), m.dataBytes
}

// NextToken returns the token of the next grant, or 2^53 if the tokens are exhausted.
func (m *Machine) NextToken() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.nextToken
}

// Index returns the index of the last applied entry, which may come from a restored snapshot. It is 0 for a new state.
func (m *Machine) Index() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index
}

// Snapshot returns a view of the current state in constant time. Later entries do not change it.
func (m *Machine) Snapshot() *Snapshot {
	m.mu.Lock() // not RLock, because cloning writes to the tree to mark it as shared
	defer m.mu.Unlock()
	return &Snapshot{contents: m.clone()}
}

// Replace replaces the state with s. It rejects a snapshot of another cluster and leaves the state unchanged.
func (m *Machine) Replace(s *Snapshot) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clusterID != "" && m.clusterID != s.clusterID {
		return fmt.Errorf("cluster ID of the snapshot is %q, want %q: use a snapshot of this cluster",
			s.clusterID, m.clusterID)
	}
	m.contents = s.clone()
	return nil
}

// held reports whether l has a live grant. l may be nil.
func (l *Lease) held() bool { return l != nil && l.Token != 0 }

// hasToken reports whether l has a live grant with this token. l may be nil.
func (l *Lease) hasToken(token uint64) bool { return l.held() && l.Token == token }
