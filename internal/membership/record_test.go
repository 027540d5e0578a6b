package membership

import (
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/granter"
)

func TestClassifyRecord(t *testing.T) {
	id := raftstore.Identity{Cluster: "y", Origin: "x", Generation: 2}
	for _, c := range []struct {
		name                 string
		record               cluster.Record
		minValidChangeNumber uint64
		want                 recordRelation
	}{
		{"empty", cluster.Record{}, 0, recordCompatible},
		{"deleted", cluster.Record{}, 5, recordRolledBack},
		{"this cluster", cluster.Record{Cluster: "y", Origin: "x", Generation: 2, Change: 5}, 5, recordCompatible},
		{"a predecessor", cluster.Record{Cluster: "x", Origin: "x", Generation: 1}, 0, recordCompatible},
		{"a successor", cluster.Record{Cluster: "z", Origin: "x", Generation: 3, Change: 5}, 5, recordReplaced},
		{"a successor of equal generation", cluster.Record{Cluster: "z", Origin: "x", Generation: 2}, 0, recordReplaced},
		{"an old copy that looks newer", cluster.Record{Cluster: "z", Origin: "x", Generation: 3, Change: 4}, 5, recordRolledBack},
		{"another origin", cluster.Record{Cluster: "z", Origin: "z", Generation: 3}, 0, recordForeign},
	} {
		if got := classifyRecord(c.record, id, c.minValidChangeNumber); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

// newRecordWriter returns the membership of a server in cluster "x", and its registry.
func newRecordWriter(t *testing.T) (*Membership, *clustertest.Memory) {
	t.Helper()
	memory, recorded := newRegistry()
	m := newTestMembership(t, recorded, nil)
	m.ids.id.Cluster, m.ids.id.Generation = "x", 1
	return m, memory
}

// G1: an earlier leader never overwrites the record of a later one.
func TestWriteVoters_KeepsRecordOfLaterLeader(t *testing.T) {
	m, memory := newRecordWriter(t)
	later := cluster.Record{Cluster: "x", Generation: 1, Term: 7, Voters: [][]cluster.Voter{{{Server: "b"}}}}
	memory.SetRecord(later)
	if err := m.recordKeeper.writeVoters(t.Context(), 6, votingMembers("a")); err == nil || !memory.Record().Equal(later) {
		t.Errorf("the leader of term 6 overwrites the record of term 7: %v, %+v", err, memory.Record())
	}
}

func TestWriteVoters_WritesOnlyWhenNeeded(t *testing.T) {
	m, memory := newRecordWriter(t)
	write := func(when string, term, wantChange uint64, sets ...[]Member) {
		t.Helper()
		err := m.recordKeeper.writeVoters(t.Context(), term, sets...)
		if got := memory.Record(); err != nil || got.Change != wantChange || len(got.Voters) != len(sets) {
			t.Fatalf("%s: %v, record %+v; want change %d", when, err, got, wantChange)
		}
	}
	write("first write", 1, 1, votingMembers("a", "b"))
	write("the same voters in another order and term", 2, 1, votingMembers("b", "a"))
	write("a change of the voters", 2, 2, votingMembers("a", "b"), votingMembers("a"))
	write("the same change in a later term", 3, 3, votingMembers("a", "b"), votingMembers("a"))
	memory.SetRecord(cluster.Record{})
	write("after the record was deleted", 3, 4, votingMembers("a", "b"), votingMembers("a"))
}

func TestRefresh_RecordOfAnotherCluster(t *testing.T) {
	for _, c := range []struct {
		name, origin string
		running      bool
		want         error
	}{
		{"an unrelated cluster without a leader", "y", false, nil},
		{"an unrelated running cluster", "y", true, raftstore.ErrDirectory},
		{"a replacement", "x", false, ErrRemoved},
	} {
		m, memory := newRecordWriter(t)
		other := cluster.Record{Cluster: "y", Origin: c.origin, Generation: 2}
		memory.SetRecord(other)
		m.discovery.lastRound.clustersWithLeader = map[string]bool{"y": c.running}
		err := m.recordKeeper.refresh(t.Context(), 1)
		if !errors.Is(err, c.want) || m.Identity().ResetOnStart != (c.want == ErrRemoved) || !memory.Record().Equal(other) {
			t.Errorf("%s: got %v, want %v; identity %+v, record %+v", c.name, err, c.want, m.Identity(), memory.Record())
		}
		if err == nil && m.recordKeeper.isWritable() {
			t.Errorf("%s: the record counts as writable", c.name)
		}
	}
}

// G3: raiseRecordedTTL writes even if the recorded TTL is long enough, so that a concurrent write that would lower the
// TTL fails.
func TestRaiseRecordedTTL(t *testing.T) {
	m, memory := newRecordWriter(t)
	raise := m.TTLBound().Raise
	if err := raise(t.Context(), 1, time.Hour); !errors.Is(err, granter.ErrNotExecuted) {
		t.Errorf("without a record: got %v, want %v", err, granter.ErrNotExecuted)
	}
	memory.SetRecord(recordWith())
	err := errors.Join(raise(t.Context(), 2, time.Hour), raise(t.Context(), 1, time.Minute))
	if got := memory.Record(); err != nil || got.TTL != time.Hour || got.Term != 2 || got.Change != 3 {
		t.Errorf("%v, record %+v; want a TTL of an hour in term 2 after two writes", err, got)
	}
}
