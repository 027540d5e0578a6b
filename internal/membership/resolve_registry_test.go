package membership

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

func TestFormationFacts_Decide(t *testing.T) {
	down, silent := errors.New("down"), []string{"b:7400"}
	for _, c := range []struct {
		name   string
		facts  formationFacts
		want   string
		vacant bool
	}{
		{"nothing is in the way", formationFacts{}, "", false},
		{"a restored server after the loss", formationFacts{restored: true}, "", false},
		{"voters may return", formationFacts{obstacle: "missing", silentAddresses: silent, silenceWaited: time.Hour}, "missing", false},
		{"a restored server before the loss", formationFacts{restored: true, obstacle: "missing"}, "restored data", false},
		{"survivors know a majority", formationFacts{survivingMajority: "majority"}, "majority", false},
		{"the lookup failed", formationFacts{lookupErr: down}, "a cluster may already exist; cannot look up", false},
		{"the lookup failed too", formationFacts{obstacle: "missing", lookupErr: down}, "missing; cannot look up", false},
		{"a replica is silent", formationFacts{silentAddresses: silent, silenceWaited: recordRepairTime - 1}, "from b:7400", true},
		{"no leader has repaired the record", formationFacts{silentAddresses: silent, silenceWaited: recordRepairTime}, "", true},
	} {
		if got, vacant := c.facts.decide(); !containsOrBothEmpty(got, c.want) || vacant != c.vacant {
			t.Errorf("%s: got %q, %t; want %q, %t", c.name, got, vacant, c.want, c.vacant)
		}
	}
}

// G2, G3: the generation, TTL and token of a new record are never lower than the previous record, the clock or a
// restored state requires.
func TestNewClusterRecord(t *testing.T) {
	empty, own := raftstore.Identity{ServerID: "a"}, clusterID([]string{"a"})
	restored := raftstore.Identity{ServerID: "a", Restored: true, Predecessors: []string{"x"}, Generation: 4, GrantDelay: time.Hour}
	lost := cluster.Record{Cluster: "y", Origin: "x", Generation: 2, Change: 8, Term: 5, TTL: time.Minute, Token: 99}
	for _, c := range []struct {
		name       string
		id         raftstore.Identity
		previous   cluster.Record
		clockToken uint64
		want       cluster.Record
	}{
		{"the first cluster", empty, cluster.Record{}, 1,
			cluster.Record{Origin: own, Generation: 1, Change: 1, TTL: minRecordedTTL, Token: 1}},
		{"a replacement", empty, lost, 1,
			cluster.Record{Origin: "x", Generation: 3, Change: 9, TTL: time.Minute, Token: 99}},
		{"the clock is in a later generation", empty, lost, firstTokenAfter(6),
			cluster.Record{Origin: "x", Generation: 7, Change: 9, TTL: time.Minute, Token: 99}},
		{"a restore after the loss of the record", restored, cluster.Record{}, 1,
			cluster.Record{Origin: "x", Generation: 5, Change: 1, TTL: time.Hour, Token: 1}},
	} {
		c.want.Cluster, c.want.Voters = own, recordedVoters([][]Member{votingMembers("a")})
		if got := newClusterRecord(c.id, "vol-a", c.previous, c.clockToken); !got.Equal(c.want) {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

// G3: a new cluster waits for every grant that a predecessor may have made.
func TestAsRecordedFounder_GrantDelay(t *testing.T) {
	for _, c := range []struct {
		name        string
		origin      string
		previousTTL time.Duration
		anySilent   bool
		want        time.Duration
	}{
		{"the first cluster", "y", 0, false, 0},
		{"silent replicas may have had a cluster", "y", 0, true, minRecordedTTL},
		{"a replacement", "x", minRecordedTTL, false, minRecordedTTL},
		{"the predecessor retired with a short lease", "x", time.Second, false, time.Second},
	} {
		record := cluster.Record{Cluster: "y", Origin: c.origin, TTL: minRecordedTTL}
		if got := asRecordedFounder(raftstore.Identity{ServerID: "a"}, record, c.previousTTL, c.anySilent).GrantDelay; got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

// G1: silence never makes a recorded cluster count as lost.
func TestResolveCluster_ReplacesClusterOnlyWhenVolumeIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory, recorded := newRegistry()
		volume := memory.Start("b")
		place, _ := volume.Place(t.Context(), cluster.Replica{})
		record := recordWith([]Member{{Server: Server{ID: "b", Place: place}}})
		record.TTL = time.Minute
		memory.SetRecord(record)
		m := newTestMembership(t, recorded, nil)
		for range 3 {
			assertWaits(t, m, "1 of 1 voters of cluster x are missing")
			time.Sleep(time.Hour)
		}
		volume.End()
		assertResolves(t, m)
		if got := memory.Record(); got.Cluster != m.Cluster() || m.Origin() != "x" || m.Identity().GrantDelay != time.Minute {
			t.Errorf("record %+v, identity %+v; want a successor of x that waits a minute", got, m.Identity())
		}
	})
}

func TestResolveCluster_JoinsRecordedCluster(t *testing.T) {
	memory, recorded := newRegistry()
	memory.Start("b")
	record := recordWith(votingMembers("b"))
	memory.SetRecord(record)
	m := newTestMembership(t, recorded, responsesFrom("b"))
	assertResolves(t, m)
	if id := m.Identity(); id.Cluster != "x" || id.Member || id.Generation != 1 || !memory.Record().Equal(record) {
		t.Errorf("identity %+v, record %+v; want to join x without a write", id, memory.Record())
	}
}

// G1: the record may have just been deleted, and a silent replica may lead. An attempt that fails for another reason
// restarts the wait, because that leader may have been unable to reach the registry too.
func TestResolveCluster_WaitsForSilentReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := clustertest.NewMemory(1)
		own := memory.Start("a")
		memory.Start("b")
		m := newTestMembership(t, cluster.Recorded(own), nil)
		assertWaits(t, m, "no response yet from b:7400")
		time.Sleep(recordRepairTime)
		own.SetLink(clustertest.Link{Cut: true})
		assertWaits(t, m, "cannot read the cluster record")
		own.SetLink(clustertest.Link{})
		for range 2 {
			assertWaits(t, m, "no response yet from b:7400")
			time.Sleep(recordRepairTime / 2)
		}
		assertResolves(t, m)
		if got := m.Identity().GrantDelay; got != minRecordedTTL {
			t.Errorf("the cluster waits %v before it grants, want %v", got, minRecordedTTL)
		}
	})
}
