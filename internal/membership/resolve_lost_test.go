package membership

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// G1: a cluster is replaced only if no recorded set of voters has a majority that can return.
func TestFindObstacle(t *testing.T) {
	abc := recordWith(votingMembers("a", "b", "c"))
	changing := recordWith(votingMembers("a", "b", "c"), votingMembers("b", "c", "d", "e", "f"))
	for _, c := range []struct {
		name      string
		record    cluster.Record
		responses fakePeers
		gone      []string
		want      string
		absent    []string
	}{
		{"no record", cluster.Record{}, nil, nil, "", nil},
		{"no record, but a member", cluster.Record{}, responsesFrom("a"), nil, "does not name", nil},
		{"a majority runs", abc, responsesFrom("a", "b"), nil, "is running", nil},
		{"all are silent", abc, nil, nil, "3 of 3 voters", []string{"vol-a", "vol-b", "vol-c"}},
		{"a majority can return", abc, responsesFrom("a"), []string{"c"}, "1 of 3 voters", []string{"vol-b"}},
		{"a majority is gone", abc, responsesFrom("a"), []string{"b", "c"}, "", nil},
		{"half is gone", recordWith(votingMembers("a", "b")), nil, []string{"b"}, "", nil},
		{"only the new set can return", changing, responsesFrom("d"), []string{"b", "c"}, "2 of 5", []string{"vol-e", "vol-f"}},
		{"neither set can return", changing, nil, []string{"b", "c", "d"}, "", nil},
		{"an unrecorded cluster has a leader", abc, fakePeers{"z": {Cluster: "y", IsLeader: true}}, []string{"b", "c"},
			"does not name", nil},
		{"an unrecorded cluster has none", abc, fakePeers{"z": {Cluster: "y"}}, []string{"b", "c"}, "", nil},
	} {
		got, absent := findReplacementObstacle("self", c.record, c.responses, goneServers(c.gone...))
		if !containsOrBothEmpty(got, c.want) || !slices.Equal(absent, c.absent) {
			t.Errorf("%s: got %q, %v; want %q, %v", c.name, got, absent, c.want, c.absent)
		}
	}
}

func TestCanElect(t *testing.T) {
	unlocated := Member{Server{ID: "c"}, true}
	for _, c := range []struct {
		name          string
		members       []Member
		gone          []string
		want, remains bool // the results of canElect and majorityRemains
	}{
		{"one of three is gone", votingMembers("a", "b", "c"), []string{"a"}, true, true},
		{"two of three are gone", votingMembers("a", "b", "c"), []string{"a", "b"}, false, false},
		{"one of two is gone", votingMembers("a", "b"), []string{"a"}, false, false},
		{"a standby does not count", append(votingMembers("a", "b"), Member{Server: runningServer("c")}), []string{"a"}, false, false},
		{"a voter's place is unknown", append(votingMembers("a", "b"), unlocated), []string{"a"}, false, true},
	} {
		isGone := goneServers(c.gone...)
		got, remains := canElect(c.members, isGone), majorityRemains(votersOf(c.members), isGone)
		if got != c.want || remains != c.remains {
			t.Errorf("%s: got %t, %t; want %t, %t", c.name, got, remains, c.want, c.remains)
		}
	}
}

func TestNewerLogPossible(t *testing.T) {
	self := Server{ID: "a", LastTerm: 2, LastIndex: 5}
	logOfB := func(term, index uint64) fakePeers {
		return fakePeers{"b:7400": {From: Server{ID: "b", LastTerm: term, LastIndex: index}}}
	}
	for _, c := range []struct {
		name      string
		responses fakePeers
		gone      []string
		want      bool
	}{
		{"silent", nil, nil, true},
		{"gone", nil, []string{"b"}, false},
		{"the same log", logOfB(2, 5), nil, false},
		{"a longer log", logOfB(2, 6), nil, true},
		{"a later term", logOfB(3, 1), nil, true},
		{"a longer log of an earlier term", logOfB(1, 9), nil, false},
	} {
		record := recordWith(votingMembers("a"), votingMembers("a", "b"))
		if got := newerLogPossible(self, record, c.responses, goneServers(c.gone...)); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

// G1: the record may have been rolled back to voters that were replaced long ago.
func TestFindSurvivors(t *testing.T) {
	record, responses := recordWith(votingMembers("old")), fakePeers{"b:7400": {Cluster: "x", Members: votingMembers("b", "c", "d")}}
	if got := findSurvivingMajority(record, responses, goneServers("old", "d")); !containsOrBothEmpty(got, "the node at b:7400") {
		t.Errorf("a majority can return: got %q", got)
	}
	if got := findSurvivingMajority(record, responses, goneServers("old", "c", "d")); got != "" {
		t.Errorf("no majority can return: got %q", got)
	}
}

func TestFoundersLost(t *testing.T) {
	for _, c := range []struct {
		name      string
		responses fakePeers
		want      bool
	}{
		{"all are empty or joining", fakePeers{"b:7400": {}, "c:7400": {Cluster: "x", Joining: true}}, true},
		{"one is silent", fakePeers{"b:7400": {}}, false},
		{"one is a member", fakePeers{"b:7400": {}, "c:7400": {Cluster: "x"}}, false},
	} {
		if got := foundersLost(threeFounders.Founders(), "a:7400", c.responses); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
	if foundersLost(nil, "a:7400", nil) {
		t.Error("a cluster without founders counts as lost")
	}
}

func TestCheckClusterLost_ResetsOnlyWithoutMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory, recorded := newRegistry()
		m := newRestartedVoter(t, recorded, nil)
		m.ids.id.Place = "vol-a"
		memory.SetRecord(recordWith(m.Members()))
		emptied := func(id string) ProbeResponse { return ProbeResponse{From: Server{ID: "new-" + id, Place: "vol-" + id}} }
		responses := fakePeers{"b:7400": emptied("b")}
		if err := m.resolver.checkClusterLost(t.Context(), responses); err != nil {
			t.Fatalf("one of three volumes was emptied: %v", err)
		}
		time.Sleep(registryInterval)
		responses["c:7400"] = emptied("c")
		if err := m.resolver.checkClusterLost(t.Context(), responses); !errors.Is(err, ErrRemoved) || !m.Identity().ResetOnStart {
			t.Errorf("two of three volumes were emptied: got %v, want %v and a reset", err, ErrRemoved)
		}
	})
}
