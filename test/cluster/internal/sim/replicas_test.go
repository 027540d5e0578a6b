package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// assertErrorContains checks that err contains want, or is nil if want is empty.
func assertErrorContains(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestReplicaChecker_CheckApply(t *testing.T) {
	for name, c := range map[string]struct {
		cluster string
		index   uint64
		entry   appliedEntry
		want    string
	}{
		"the same entry":    {"c", 5, appliedEntry{prevIndex: 3, term: 2}, ""},
		"another cluster":   {"d", 5, appliedEntry{term: 3}, ""},
		"another term":      {"c", 5, appliedEntry{prevIndex: 3, term: 3}, "entry 5 has term 2 on a and term 3"},
		"another state":     {"c", 5, appliedEntry{prevIndex: 3, term: 2, stateHash: [32]byte{1}}, "different states"},
		"an extra entry":    {"c", 5, appliedEntry{prevIndex: 4, term: 2}, "different states"},
		"an entry left out": {"c", 6, appliedEntry{prevIndex: 3, term: 2}, "skips entry 5"},
	} {
		t.Run(name, func(t *testing.T) {
			var r replicaChecker
			if began, err := r.checkApply("c", 5, appliedEntry{node: "a", prevIndex: 3, term: 2}); !began || err != nil {
				t.Fatalf("the first entry: %t, %v", began, err)
			}
			_, err := r.checkApply(c.cluster, c.index, c.entry)
			assertErrorContains(t, err, c.want)
		})
	}
}

// logEntries returns consecutive log entries with the given terms, starting at index first. A term of 0 stands for the
// removal of that entry.
func logEntries(first uint64, terms ...uint64) raftstore.Records {
	records := raftstore.Records{}
	for i, term := range terms {
		key := fmt.Sprintf("entry %020d", first+uint64(i))
		records[key] = nil
		if term > 0 {
			records[key] = append(binary.BigEndian.AppendUint64(nil, term), make([]byte, 13)...)
		}
	}
	return records
}

func mergeRecords(all ...raftstore.Records) raftstore.Records {
	records := raftstore.Records{}
	for _, r := range all {
		maps.Copy(records, r)
	}
	return records
}

func TestReplicaChecker_CheckWrite(t *testing.T) {
	inTerm := func(term int, log raftstore.Records) raftstore.Records {
		return mergeRecords(log, raftstore.Records{"identity": []byte(`{"Cluster":"c","Node":"b"}`), "raft": fmt.Appendf(nil, `{"Term":%d}`, term)})
	}
	snapshot := func(index, term int) raftstore.Records {
		return raftstore.Records{"snapshots": fmt.Appendf(nil, `[{"Index":%d,"Term":%d}]`, index, term)}
	}
	otherData := logEntries(3, 2)
	for key := range otherData {
		otherData[key] = append(otherData[key], 'x')
	}
	// The leader's log has the terms 1, 2, 2, 4, 4, and entry 3 is applied.
	for name, c := range map[string]struct {
		stored, changes raftstore.Records
		want            string
		installs        Installs
	}{
		"an append":                    {stored: inTerm(4, logEntries(1, 1, 2)), changes: logEntries(3, 2, 4)},
		"a gap in the log":             {stored: inTerm(4, logEntries(1, 1, 2)), changes: logEntries(4, 4), want: "has a gap"},
		"a gap after the snapshot":     {stored: inTerm(4, snapshot(2, 2)), changes: logEntries(4, 4), want: "has a gap"},
		"other data":                   {stored: inTerm(4, logEntries(1, 1, 2)), changes: otherData, want: "do not match"},
		"another preceding entry":      {stored: inTerm(4, logEntries(1, 1, 1)), changes: logEntries(3, 2), want: "do not match"},
		"another preceding snapshot":   {stored: inTerm(4, snapshot(2, 1)), changes: logEntries(3, 2), want: "do not match"},
		"a committed entry removed":    {stored: inTerm(4, logEntries(1, 1, 2, 2)), changes: logEntries(3, 0), want: "removes entry 3"},
		"a committed entry replaced":   {stored: inTerm(5, logEntries(1, 1, 2, 2)), changes: logEntries(3, 5), want: "removes entry 3"},
		"replaced in an earlier term":  {stored: inTerm(3, logEntries(1, 1, 2, 2)), changes: logEntries(3, 3)},
		"compaction":                   {stored: inTerm(4, mergeRecords(logEntries(1, 1, 2, 2, 4), snapshot(3, 2))), changes: logEntries(1, 0, 0, 0)},
		"an unreadable storage entry":  {stored: raftstore.Records{"raft": []byte("?")}, changes: logEntries(1, 1), want: "decode"},
		"an install onto a short log":  {stored: inTerm(4, logEntries(1, 1, 2)), changes: mergeRecords(logEntries(1, 0, 0, 0, 4), snapshot(4, 4)), installs: Installs{All: 1}},
		"an install onto another log":  {stored: inTerm(4, logEntries(1, 1, 1)), changes: mergeRecords(logEntries(1, 0, 0, 0, 4), snapshot(4, 4)), installs: Installs{All: 1, Diverged: 1}},
		"an install onto a longer log": {stored: inTerm(4, logEntries(1, 1, 3, 3, 3, 3)), changes: mergeRecords(logEntries(1, 0, 0, 0, 4, 0), snapshot(4, 4)), installs: Installs{1, 1, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			var r replicaChecker
			written := r.checkWrite(inTerm(4, nil), logEntries(1, 1, 2, 2, 4, 4))
			if _, err := r.checkApply("c", 3, appliedEntry{node: "a", term: 2}); err != nil || written != nil {
				t.Fatal(errors.Join(written, err))
			}
			assertErrorContains(t, r.checkWrite(c.stored, c.changes), c.want)
			if r.snapshotInstalls != c.installs {
				t.Errorf("installs %+v, want %+v", r.snapshotInstalls, c.installs)
			}
		})
	}
}

// The checker observes the real nodes and disks of a run. The test falsifies the checker's ledger, and expects both the
// apply check and the write check to report the contradiction.
func TestReplicaChecker_ObservesRunningCluster(t *testing.T) {
	for want, tamper := range map[string]func(l *ledger, next entryID){
		"replicas differ":   func(l *ledger, next entryID) { l.applied[next.index] = appliedEntry{term: next.term} },
		"logs do not match": func(l *ledger, next entryID) { l.stored[next] = storedEntry{} },
	} {
		runScript(t, 3, func(t *testing.T, w *world) {
			w.step(noop)
			p := w.processOf(w.machines["a"])
			s := p.node().Status()
			w.replicas.mu.Lock()
			tamper(w.replicas.ledgerOf(s.Cluster), entryID{s.LastIndex + 1, s.Term})
			w.replicas.mu.Unlock()
			if err := putBallast(p, 0); err != nil {
				t.Fatal(err)
			}
			w.resultsMu.Lock()
			defer w.resultsMu.Unlock()
			assertErrorContains(t, errors.Join(w.violations...), want)
			w.violations = nil
		})
	}
}
