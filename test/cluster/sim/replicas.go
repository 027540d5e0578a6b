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

// replicaChecker checks Raft's invariants at every disk write and at every applied entry. Callers would notice a
// violation only if that replica became leader before a snapshot or a restart repaired it.
type replicaChecker struct {
	mu       sync.Mutex
	clusters map[string]*ledger
	installs Installs
	violated bool // only the first violation is reported, because it causes many more
}

// ledger records what the replicas of one cluster have stored and applied.
type ledger struct {
	stored  map[entryID]storedEntry
	applied map[uint64]appliedEntry // by index
	term    uint64                  // the highest term in stored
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

// ledgerOf returns the ledger of a cluster. r.mu is held.
func (r *replicaChecker) ledgerOf(cluster string) *ledger {
	if r.clusters == nil {
		r.clusters = map[string]*ledger{}
	}
	if r.clusters[cluster] == nil {
		r.clusters[cluster] = &ledger{stored: map[entryID]storedEntry{}, applied: map[uint64]appliedEntry{}}
	}
	return r.clusters[cluster]
}

// onlyFirst returns err if it is the first violation, and nil otherwise. r.mu is held.
func (r *replicaChecker) onlyFirst(err error) error {
	if err == nil || r.violated {
		return nil
	}
	r.violated = true
	return err
}

// checkApply checks that all replicas apply the same entry at an index and reach the same state, and that none
// skips an entry that another has applied. began is true for the first entry of a cluster.
func (r *replicaChecker) checkApply(cluster string, index uint64, e appliedEntry) (began bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.ledgerOf(cluster)
	began = len(l.applied) == 0
	return began, r.onlyFirst(l.checkApply(index, e))
}

// countLeaders returns the number of terms in which an entry was applied. Counting all terms would overestimate,
// because a server that has lost an election skips a term when it next campaigns.
func (r *replicaChecker) countLeaders() (n int) {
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

func (l *ledger) checkApply(index uint64, e appliedEntry) error {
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

// logWrite is a write that changes the log, decoded from the storage entries of package raftstore.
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
	var voteState struct{ Term uint64 }
	var snapshots []struct{ Index, Term uint64 }
	for key, into := range map[string]any{"identity": &identity, "raft": &voteState, "snapshots": &snapshots} {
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
	w.cluster, w.node, w.term = identity.Cluster, identity.Node, voteState.Term
	if len(snapshots) > 0 {
		w.snapshot = entryID{snapshots[0].Index, snapshots[0].Term}
	}
	for index, entry := range entriesIn(stored) {
		w.before[index] = binary.BigEndian.Uint64(entry)
	}
	w.after = maps.Clone(w.before)
	for index, entry := range w.changes {
		delete(w.after, index)
		if entry != nil {
			w.after[index] = binary.BigEndian.Uint64(entry)
		}
	}
	return w, nil
}

// checkWrite checks a write before it takes effect: the log has no gap and continues its snapshot, logs with the
// same entry are equal up to it, and a committed entry is removed only for a snapshot.
func (r *replicaChecker) checkWrite(stored, changes raftstore.Records) error {
	w, err := decodeWrite(stored, changes)
	r.mu.Lock()
	defer r.mu.Unlock()
	if w == nil {
		return r.onlyFirst(err)
	}
	l := r.ledgerOf(w.cluster)
	if w.install {
		r.installs.Add(l.classifyInstall(w))
	}
	return r.onlyFirst(l.checkWrite(w))
}

func (l *ledger) checkWrite(w *logWrite) error {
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

// classifyInstall counts one snapshot installation, according to the log that it replaces.
func (l *ledger) classifyInstall(w *logWrite) Installs {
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

// onApplied implements host.Host.Applied for the node of p.
func (w *world) onApplied(p *process, cluster string, prev, index, term uint64, state [32]byte) {
	if p.dead.Load() {
		return
	}
	began, err := w.replicas.checkApply(cluster, index, appliedEntry{node: p.name, prev: prev, term: term, state: state})
	if began {
		w.tokens.clusterBegan()
	}
	w.traceViolation(err)
}

// traceViolation reports err as a violation and adds it to the trace. It does nothing if err is nil.
func (w *world) traceViolation(err error) {
	if err != nil {
		w.tracef("%v", err)
		w.reportViolation(err)
	}
}
