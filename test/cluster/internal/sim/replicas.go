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

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// Installs counts the snapshots that replaced a follower's log.
type Installs struct {
	All      int
	Diverged int // the replaced log had entries that were never committed
	Beyond   int // the uncommitted entries reached or passed the snapshot's index
}

// Add adds other to i.
func (i *Installs) Add(other Installs) {
	i.All, i.Diverged, i.Beyond = i.All+other.All, i.Diverged+other.Diverged, i.Beyond+other.Beyond
}

// replicaChecker checks Raft's invariants at every disk write and at every applied entry. Checking only what callers
// observe would miss most violations: callers notice a wrong replica only if it becomes leader before a snapshot or a
// restart repairs it.
type replicaChecker struct {
	mu               sync.Mutex
	clusters         map[string]*ledger
	snapshotInstalls Installs
	violated         bool // only the first violation is reported, because it causes many more
}

// ledger records what the replicas of one cluster have stored and applied.
type ledger struct {
	stored      map[entryID]storedEntry
	applied     map[uint64]appliedEntry // by index
	highestTerm uint64                  // the highest term of any stored entry
}

type entryID struct{ index, term uint64 }

type storedEntry struct {
	checksum uint32 // the checksum of the entry's type and data
	prevTerm uint64 // the term of the preceding entry; 0 if unknown
}

type appliedEntry struct {
	node       string
	prevIndex  uint64 // the index of the previously applied entry
	term       uint64
	stateHash  [32]byte
	commitTerm uint64 // the entry was committed in this term or an earlier one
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

// keepFirstViolation returns err if it is the first violation, and nil otherwise. r.mu is held.
func (r *replicaChecker) keepFirstViolation(err error) error {
	if err == nil || r.violated {
		return nil
	}
	r.violated = true
	return err
}

// checkApply checks that all replicas apply the same entry at an index and reach the same state. It also checks that no
// replica skips an entry that another has applied. began is true for the first entry of a cluster.
func (r *replicaChecker) checkApply(cluster string, index uint64, e appliedEntry) (began bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.ledgerOf(cluster)
	began = len(l.applied) == 0
	return began, r.keepFirstViolation(l.checkApply(index, e))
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
	for i := e.prevIndex + 1; i < index; i++ {
		if skipped, ok := l.applied[i]; ok {
			return fmt.Errorf("replicas differ: %s skips entry %d, which %s has applied", e.node, i, skipped.node)
		}
	}
	switch other, ok := l.applied[index]; {
	case !ok:
		e.commitTerm = l.highestTerm
		l.applied[index] = e
	case other.term != e.term:
		return fmt.Errorf("replicas differ: entry %d has term %d on %s and term %d on %s", index, other.term, other.node, e.term, e.node)
	case other.prevIndex != e.prevIndex || other.stateHash != e.stateHash:
		return fmt.Errorf("replicas differ: %s and %s have different states after entry %d", other.node, e.node, index)
	}
	return nil
}

// logWrite is a write that changes the log, decoded from the storage entries of package raftstore.
type logWrite struct {
	cluster, node           string
	term                    uint64            // the node's current term
	snapshot                entryID           // the last entry of the newest snapshot after the write
	installsSnapshot        bool              // this write installs the snapshot
	termsBefore, termsAfter map[uint64]uint64 // the terms of the log's entries, by index
	changes                 map[uint64][]byte // the encoded entries by index; nil means a removal

	// onlyAppends means that the write adds entries after the last one. The terms then begin with that entry, because
	// reading a long log at every write would take most of a run's time.
	onlyAppends bool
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

// decodeWrite decodes a write that changes the log. It returns nil if the write does not touch the log, or discards the
// whole data directory.
func decodeWrite(stored, changes raftstore.Records) (*logWrite, error) {
	w := &logWrite{changes: entriesIn(changes), installsSnapshot: changes["snapshots"] != nil, termsBefore: map[uint64]uint64{}}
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
	if last, ok := w.appendsAfter(stored); ok {
		stored, w.onlyAppends = raftstore.Records{last: stored[last]}, true
	}
	for index, entry := range entriesIn(stored) {
		w.termsBefore[index] = binary.BigEndian.Uint64(entry)
	}
	w.termsAfter = maps.Clone(w.termsBefore)
	for index, entry := range w.changes {
		delete(w.termsAfter, index)
		if entry != nil {
			w.termsAfter[index] = binary.BigEndian.Uint64(entry)
		}
	}
	return w, nil
}

// appendsAfter returns the key of the last stored entry, if w only adds entries after that one. The stored log has no
// gap, because every earlier write was checked.
func (w *logWrite) appendsAfter(stored raftstore.Records) (key string, ok bool) {
	keyOf := func(index uint64) string { return fmt.Sprintf("entry %020d", index) }
	first := slices.Min(slices.Collect(maps.Keys(w.changes)))
	key = keyOf(first - 1)
	return key, !w.installsSnapshot && stored[key] != nil && stored[keyOf(first)] == nil
}

// checkWrite checks three invariants before a write takes effect. The log has no gap and continues from its snapshot.
// Two logs that contain the same entry are equal up to that entry. A committed entry is removed only if a snapshot
// covers it.
func (r *replicaChecker) checkWrite(stored, changes raftstore.Records) error {
	w, err := decodeWrite(stored, changes)
	r.mu.Lock()
	defer r.mu.Unlock()
	if w == nil {
		return r.keepFirstViolation(err)
	}
	l := r.ledgerOf(w.cluster)
	if w.installsSnapshot {
		r.snapshotInstalls.Add(l.classifyInstall(w))
	}
	return r.keepFirstViolation(l.checkWrite(w))
}

func (l *ledger) checkWrite(w *logWrite) error {
	all := slices.Sorted(maps.Keys(w.termsAfter))
	if n := len(all); n > 0 && ((all[0] > w.snapshot.index+1 && !w.onlyAppends) || all[n-1]-all[0] >= uint64(n)) {
		return fmt.Errorf("the log of %s has a gap: snapshot at %d, entries %v", w.node, w.snapshot.index, all)
	}
	for _, index := range slices.Sorted(maps.Keys(w.changes)) {
		// A node that has not yet seen the committing term may still follow an earlier leader,
		// which lacks the entry (figure 8 of the Raft paper).
		a, committed := l.applied[index]
		if committed && w.term >= a.commitTerm && w.termsBefore[index] == a.term && w.termsAfter[index] != a.term && index > w.snapshot.index {
			return fmt.Errorf("%s removes entry %d of term %d, which %s has applied", w.node, index, a.term, a.node)
		}
		if w.changes[index] == nil || w.installsSnapshot { // an install writes a placeholder for the snapshot's last entry
			continue
		}
		const header = 16 // the bytes that hold the entry's term and time
		id, e := entryID{index, w.termsAfter[index]}, storedEntry{crc32.ChecksumIEEE(w.changes[index][header:]), w.termsAfter[index-1]}
		if index == w.snapshot.index+1 {
			e.prevTerm = w.snapshot.term
		}
		switch other, ok := l.stored[id]; {
		case !ok:
			l.stored[id], l.highestTerm = e, max(l.highestTerm, id.term)
		case other.checksum != e.checksum, other.prevTerm != e.prevTerm && other.prevTerm != 0 && e.prevTerm != 0:
			return fmt.Errorf("logs do not match: %s stores entry %d of term %d as %+v, another node as %+v", w.node, index, id.term, e, other)
		}
	}
	return nil
}

// classifyInstall returns the counts for one snapshot installation. They depend on whether the replaced log had
// uncommitted entries.
func (l *ledger) classifyInstall(w *logWrite) Installs {
	if len(w.termsBefore) == 0 {
		return Installs{All: 1}
	}
	last, at := slices.Max(slices.Collect(maps.Keys(w.termsBefore))), w.snapshot
	if last >= at.index {
		return Installs{All: 1, Diverged: 1, Beyond: 1}
	}
	for at.index > last && at.term > 0 { // follow the committed log back to the last index of the replaced log
		at = entryID{at.index - 1, l.stored[at].prevTerm}
	}
	if at.term > 0 && at.term != w.termsBefore[last] {
		return Installs{All: 1, Diverged: 1}
	}
	return Installs{All: 1}
}

// onApplied implements host.Host.Applied for the node of p.
func (w *world) onApplied(p *process, cluster string, prev, index, term uint64, state [32]byte) {
	if p.crashed.Load() {
		return
	}
	began, err := w.replicas.checkApply(cluster, index, appliedEntry{node: p.name, prevIndex: prev, term: term, stateHash: state})
	if began {
		w.tokens.noteClusterBegan()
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
