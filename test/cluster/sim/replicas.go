package sim

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// Installs counts the snapshots that replaced a follower's log.
type Installs struct {
	All      int
	Diverged int // the log had entries that were never committed
	Beyond   int // those entries reached the index of the snapshot, or went beyond it
}

// Add adds other to i.
func (i *Installs) Add(other Installs) {
	i.All, i.Diverged, i.Beyond = i.All+other.All, i.Diverged+other.Diverged, i.Beyond+other.Beyond
}

// replicas checks Raft's invariants at every disk write and at every applied entry. Callers would
// notice a violation only if that replica became leader before a snapshot or a restart repaired it.
type replicas struct {
	mu       sync.Mutex
	clusters map[string]*ledger
	installs Installs
	violated bool // only the first violation is reported, because it causes many more
}

// ledger is what the replicas of one cluster have stored and applied.
type ledger struct {
	stored  map[entryID]storedEntry
	applied map[uint64]appliedEntry // by index
	term    uint64                  // the highest in stored
}

type entryID struct{ index, term uint64 }

type storedEntry struct {
	checksum uint32 // of type and data
	prevTerm uint64 // of the preceding entry; 0 if unknown
}

type appliedEntry struct {
	node       string
	prev       uint64 // index of the entry that was applied before
	term       uint64
	state      [32]byte
	commitTerm uint64 // it was committed in this term or an earlier one
}

// ledger returns the ledger of a cluster. r.mu is held.
func (r *replicas) ledger(cluster string) *ledger {
	if r.clusters == nil {
		r.clusters = map[string]*ledger{}
	}
	if r.clusters[cluster] == nil {
		r.clusters[cluster] = &ledger{stored: map[entryID]storedEntry{}, applied: map[uint64]appliedEntry{}}
	}
	return r.clusters[cluster]
}

// first returns err if it is the first violation, and nil otherwise. r.mu is held.
func (r *replicas) first(err error) error {
	if err == nil || r.violated {
		return nil
	}
	r.violated = true
	return err
}

// apply checks that all replicas apply the same entry at an index and reach the same state, and
// that none skips an entry that another has applied. began reports the first entry of a cluster.
func (r *replicas) apply(cluster string, index uint64, e appliedEntry) (began bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.ledger(cluster)
	began = len(l.applied) == 0
	return began, r.first(l.apply(index, e))
}

// leaders returns the number of terms in which an entry was applied. Terms themselves would count too
// much: a server that has lost an election skips one when it next campaigns.
func (r *replicas) leaders() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.clusters {
		terms := map[uint64]bool{}
		for _, e := range l.applied {
			terms[e.term] = true
		}
		n += len(terms)
	}
	return n
}

func (l *ledger) apply(index uint64, e appliedEntry) error {
	for i := e.prev + 1; i < index; i++ {
		if skipped, ok := l.applied[i]; ok {
			return fmt.Errorf("replicas differ: %s skips entry %d, which %s has applied", e.node, i, skipped.node)
		}
	}
	switch other, ok := l.applied[index]; {
	case !ok:
		e.commitTerm = l.term
		l.applied[index] = e
	case other.term != e.term:
		return fmt.Errorf("replicas differ: entry %d has term %d on %s and term %d on %s", index, other.term, other.node, e.term, e.node)
	case other.prev != e.prev || other.state != e.state:
		return fmt.Errorf("replicas differ: %s and %s have different states after entry %d", other.node, e.node, index)
	}
	return nil
}

// logWrite is a write that changes the log, decoded from the records of package raftstore.
type logWrite struct {
	cluster, node string
	term          uint64            // the node's current term
	snapshot      entryID           // the last entry of the newest snapshot after the write
	install       bool              // the write stores that snapshot
	before, after map[uint64]uint64 // the terms of the log's entries, by index
	changes       map[uint64][]byte // encoded entries, by index; nil removes one
}

// entriesIn returns the encoded log entries among records, by index.
func entriesIn(records raftstore.Records) map[uint64][]byte {
	entries := map[uint64][]byte{}
	for key, value := range records {
		if number, ok := strings.CutPrefix(key, "entry "); ok {
			index, _ := strconv.ParseUint(number, 10, 64)
			entries[index] = value
		}
	}
	return entries
}

// decodeWrite returns nil for a write that leaves the log alone or discards the whole directory.
func decodeWrite(stored, changes raftstore.Records) (*logWrite, error) {
	w := &logWrite{changes: entriesIn(changes), install: changes["snapshots"] != nil, before: map[uint64]uint64{}}
	if len(w.changes) == 0 || changes["identity"] != nil {
		return nil, nil
	}
	var identity struct{ Cluster, Node string }
	var ballot struct{ Term uint64 }
	var snapshots []struct{ Index, Term uint64 }
	for key, into := range map[string]any{"identity": &identity, "raft": &ballot, "snapshots": &snapshots} {
		record, changed := changes[key]
		if !changed {
			record = stored[key]
		}
		if record == nil {
			continue
		}
		if err := json.Unmarshal(record, into); err != nil {
			return nil, fmt.Errorf("decode the storage entry %q: %w", key, err)
		}
	}
	w.cluster, w.node, w.term = identity.Cluster, identity.Node, ballot.Term
	if len(snapshots) > 0 {
		w.snapshot = entryID{snapshots[0].Index, snapshots[0].Term}
	}
	for index, entry := range entriesIn(stored) {
		w.before[index] = binary.BigEndian.Uint64(entry)
	}
	w.after = maps.Clone(w.before)
	for index, entry := range w.changes {
		if delete(w.after, index); entry != nil {
			w.after[index] = binary.BigEndian.Uint64(entry)
		}
	}
	return w, nil
}

// write checks a write before it takes effect: the log has no gap and continues its snapshot, logs
// with the same entry are equal up to it, and a committed entry is removed only for a snapshot.
func (r *replicas) write(stored, changes raftstore.Records) error {
	w, err := decodeWrite(stored, changes)
	r.mu.Lock()
	defer r.mu.Unlock()
	if w == nil {
		return r.first(err)
	}
	l := r.ledger(w.cluster)
	if w.install {
		r.installs.Add(l.classify(w))
	}
	return r.first(l.write(w))
}

func (l *ledger) write(w *logWrite) error {
	all := slices.Sorted(maps.Keys(w.after))
	if n := len(all); n > 0 && (all[0] > w.snapshot.index+1 || all[n-1]-all[0] >= uint64(n)) {
		return fmt.Errorf("the log of %s has a gap: snapshot at %d, entries %v", w.node, w.snapshot.index, all)
	}
	for _, index := range slices.Sorted(maps.Keys(w.changes)) {
		// A node that has not yet seen the committing term may still follow an earlier leader,
		// which lacks the entry (figure 8 of the Raft paper).
		a, committed := l.applied[index]
		if committed && w.term >= a.commitTerm && w.before[index] == a.term && w.after[index] != a.term && index > w.snapshot.index {
			return fmt.Errorf("%s removes entry %d of term %d, which %s has applied", w.node, index, a.term, a.node)
		}
		if w.changes[index] == nil || w.install { // an install writes a placeholder for the snapshot's last entry
			continue
		}
		const header = 16 // term and time
		id, e := entryID{index, w.after[index]}, storedEntry{crc32.ChecksumIEEE(w.changes[index][header:]), w.after[index-1]}
		if index == w.snapshot.index+1 {
			e.prevTerm = w.snapshot.term
		}
		switch other, ok := l.stored[id]; {
		case !ok:
			l.stored[id], l.term = e, max(l.term, id.term)
		case other.checksum != e.checksum, other.prevTerm != e.prevTerm && other.prevTerm != 0 && e.prevTerm != 0:
			return fmt.Errorf("logs do not match: %s stores entry %d of term %d as %+v, another node as %+v", w.node, index, id.term, e, other)
		}
	}
	return nil
}

// classify counts one install, by the log that it replaces.
func (l *ledger) classify(w *logWrite) Installs {
	if len(w.before) == 0 {
		return Installs{All: 1}
	}
	last, at := slices.Max(slices.Collect(maps.Keys(w.before))), w.snapshot
	if last >= at.index {
		return Installs{All: 1, Diverged: 1, Beyond: 1}
	}
	for at.index > last && at.term > 0 { // follow the committed log back to the end of this one
		at = entryID{at.index - 1, l.stored[at].prevTerm}
	}
	if at.term > 0 && at.term != w.before[last] {
		return Installs{All: 1, Diverged: 1}
	}
	return Installs{All: 1}
}

// applied implements host.Host.Applied for the node of p.
func (w *world) applied(p *process, cluster string, prev, index, term uint64, state [32]byte) {
	if p.dead.Load() {
		return
	}
	began, err := w.replicas.apply(cluster, index, appliedEntry{node: p.name, prev: prev, term: term, state: state})
	if began {
		w.tokens.clusterBegan()
	}
	w.violation(err)
}

// violation reports err, if it is not nil, and marks its place in the trace.
func (w *world) violation(err error) {
	if err != nil {
		w.tell("%v", err)
		w.fault(err)
	}
}
