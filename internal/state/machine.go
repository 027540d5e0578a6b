package state

import (
	"fmt"
	"sync"

	"github.com/google/btree"
)

// Machine is the replicated state. One goroutine at a time may apply and
// restore; all other methods are safe for concurrent use with it and with each
// other. Data is shared with what the methods get and return: nobody may change it.
type Machine struct {
	mu sync.RWMutex // guards contents
	contents
}

// nodeSize is half of the most leases in a node of the tree. A node is copied when it
// is written for the first time after a view was taken.
const nodeSize = 32

// contents are what a Machine holds and a Snapshot is a view of.
type contents struct {
	clusterID string
	index     uint64 // of the last applied entry
	next      uint64 // token of the next grant; maxToken+1 when all are used up
	live      int    // grants
	data      int    // bytes of data
	// leases are in byte order of their names, and immutable. A clone of the tree
	// costs nothing: what is written afterwards is copied first, node by node, so that
	// a snapshot of a million leases holds nobody up.
	leases *btree.BTreeG[*Lease]
}

func newContents(clusterID string) contents {
	byName := func(a, b *Lease) bool { return a.Name < b.Name }
	return contents{clusterID: clusterID, next: 1, leases: btree.NewG(nodeSize, byName)}
}

// keep makes l the record of its name.
func (c *contents) keep(l *Lease) {
	c.data += len(l.Data)
	if old, replaced := c.leases.ReplaceOrInsert(l); replaced {
		c.data -= len(old.Data)
	}
}

// get returns nil when there is no such lease.
func (c *contents) get(name string) *Lease {
	l, _ := c.leases.Get(&Lease{Name: name})
	return l
}

// record is get for callers outside, who get a copy.
func (c *contents) record(name string) (Lease, bool) {
	if l := c.get(name); l != nil {
		return *l, true
	}
	return Lease{}, false
}

// view returns the present contents. Neither they nor c are changed by what is later
// written to the other.
func (c *contents) view() contents {
	v := *c
	v.leases = c.leases.Clone()
	return v
}

// New returns the empty state of a cluster. With the id "" it takes the id of
// the first snapshot it restores. It panics when the id is longer than 255
// bytes.
func New(clusterID string) *Machine {
	if len(clusterID) > maxName {
		panic(fmt.Sprintf("state.New: cluster id has %d bytes, want at most %d", len(clusterID), maxName))
	}
	return &Machine{contents: newContents(clusterID)}
}

// ApplyEntry carries out the commands of one log entry, in order, and returns their
// outcomes by position. index is that of the entry and larger than every earlier
// one, term is the entry's own (raft.Log.Term).
func (m *Machine) ApplyEntry(index, term uint64, e Entry) []Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	results := make([]Result, 0, len(e.Commands))
	for len(results) < len(e.Commands) {
		c := e.Commands[len(results)]
		r := m.apply(index, term, e.Term, c)
		results = append(results, r)
		if rest := e.Commands[len(results):]; c.Kind == KindTogether && r.Code == OK {
			results = append(results, m.together(index, term, e.Term, rest[:min(c.GroupSize(), uint64(len(rest)))])...)
		}
	}
	m.index = index
	return results
}

// Get returns the record of name; false when the name is free and has no data.
func (m *Machine) Get(name string) (Lease, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.record(name)
}

// Live returns the number of grants.
func (m *Machine) Live() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.live
}

// Size returns how many names have a record, and how many bytes of data they keep.
func (m *Machine) Size() (names, data int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.leases.Len(), m.data
}

// NextToken returns the token that the next grant takes; 2^53 when all are used
// up.
func (m *Machine) NextToken() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.next
}

// Index returns the index of the last entry applied, here or before the
// snapshot was taken that was restored; 0 when there is none.
func (m *Machine) Index() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index
}

// Snapshot returns a view of the present state. It takes no time that depends
// on the size of the state, and later applies do not change it.
func (m *Machine) Snapshot() *Snapshot {
	m.mu.Lock() // not RLock: a view marks the tree as shared
	defer m.mu.Unlock()
	return &Snapshot{contents: m.view()}
}

// Replace replaces the state by s. A snapshot of another cluster is refused, and the
// state unchanged then.
func (m *Machine) Replace(s *Snapshot) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clusterID != "" && m.clusterID != s.clusterID {
		return fmt.Errorf("cluster ID of the snapshot is %q, want %q: use a snapshot of this cluster",
			s.clusterID, m.clusterID)
	}
	m.contents = s.view()
	return nil
}

// held reports whether l has a live grant. l may be nil.
func (l *Lease) held() bool { return l != nil && l.Token != 0 }

// is reports whether l has the live grant with this token. l may be nil.
func (l *Lease) is(token uint64) bool { return l.held() && l.Token == token }
