package membership

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/membership/votes"
)

// A node that has not started Raft cannot be promoted to voter, even if the log is short.
func TestAssessMembers_NodeWithoutRaftIsLagging(t *testing.T) {
	m := newTestMembership(t, cluster.Alone(), nil)
	m.ids.id = asFounder(m.ids.id, m.ServerID(), "b")
	for incarnation, runs := range map[uint64]bool{0: false, 2: true} {
		responses := fakePeers{"b:7400": {From: Server{ID: "b", Incarnation: incarnation}}}
		if got := m.reconciler.assessMembers(t.Context(), nil, nil, responses)[1]; got.CaughtUp != runs || got.Lagging == runs {
			t.Errorf("it runs Raft: %t, got %+v", runs, got)
		}
	}
}

func TestAssessment_Assess(t *testing.T) {
	const committed = 1000
	at := func(serverID string, lag uint64) fakePeers {
		from := Server{ID: serverID, Node: "b", Incarnation: 1, Committed: committed - lag}
		return fakePeers{"b:7400": {From: from, Cluster: "x"}}
	}
	for _, c := range []struct {
		name                  string
		voter, registry, gone bool
		responses             fakePeers
		silentFor             time.Duration
		want                  votes.Member
	}{
		{name: "caught up", responses: at("b", maxPromotionLag), want: votes.Member{CaughtUp: true}},
		{name: "lagging", responses: at("b", maxPromotionLag+1), want: votes.Member{Lagging: true}},
		{name: "briefly silent", voter: true, silentFor: silenceLimit - 1},
		{name: "silent", voter: true, silentFor: maxStandbySilence, want: votes.Member{Silent: true}},
		{name: "an empty directory at its address", voter: true, responses: at("new", 0), want: votes.Member{Lost: true}},
		{name: "another voter at its address", voter: true, responses: at("voter", 0)},
		{name: "its volume is gone", voter: true, registry: true, gone: true, want: votes.Member{Lost: true}},
		{name: "a voter's node has rejoined", voter: true, registry: true, responses: at("new", 0),
			silentFor: silenceLimit, want: votes.Member{Silent: true}},
		{name: "a standby's node has rejoined", registry: true, responses: at("new", 0),
			silentFor: silenceLimit, want: votes.Member{Silent: true, Lost: true}},
		{name: "a standby's node has just rejoined", registry: true, responses: at("new", 0)},
	} {
		a := assessment{
			self: Server{ID: "a", Committed: committed}, clusterID: "x", hasRegistry: c.registry,
			responses: c.responses, volumeGone: map[string]bool{"b": c.gone},
			silentFor: func(string) time.Duration { return c.silentFor },
			isVoter:   func(serverID string) bool { return serverID == "voter" },
		}
		c.want.ID, c.want.Voter = "b", c.voter
		want := []votes.Member{{ID: "a", Voter: true, CaughtUp: true}, c.want}
		if got := a.assess([]Member{{runningServer("b"), c.voter}, {runningServer("a"), true}}); !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", c.name, got, want)
		}
	}
}

// G1: silence alone never removes a voter. A standby is removed after an hour.
func TestIsAbandoned_OnlyStandbysAfterAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, began := newTestMembership(t, cluster.Alone(), nil), time.Now()
		m.roster.recordResponse("b")
		check := func(want bool) {
			t.Helper()
			m.roster.recordFullRound(time.Now())
			if got := isAbandoned(Member{Server: runningServer("b")}, m.SilentFor("b")); got != want {
				t.Errorf("after %v the standby is abandoned: %t, want %t", time.Since(began), got, want)
			}
			if isAbandoned(Member{runningServer("b"), true}, m.SilentFor("b")) {
				t.Errorf("after %v of silence a voter is abandoned", time.Since(began))
			}
		}
		time.Sleep(maxStandbySilence - time.Second)
		check(false)
		time.Sleep(time.Second)
		check(true)
	})
}

func TestCatchUpTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var target catchUpTarget
		for _, round := range []struct {
			what            string
			after, takes    time.Duration
			serves          bool
			committed, want uint64
		}{
			{"a restarted server knows no commit", 0, 0, false, 0, math.MaxUint64},
			{"nor does that count once it leads", busyInterval, 0, true, 5000, 5000},
			{"the previous round is recent", time.Second, 0, true, 8000, 5000},
			{"only one round counts", busyInterval, 0, true, 9000, 8000},
			{"the previous round is too old", 2 * time.Second, 0, true, 20_000, 20_000},
			{"the probes wait for a silent voter", busyInterval, 2 * time.Second, true, 21_000, 20_000},
			{"a long round is still recent when it ends", busyInterval, 0, true, 30_000, 21_000},
		} {
			time.Sleep(round.after)
			target.beginRound(round.serves, round.committed)
			if target.index != round.want {
				t.Errorf("%s: the target is %d, want %d", round.what, target.index, round.want)
			}
			time.Sleep(round.takes)
			target.endRound()
		}
	})
}
