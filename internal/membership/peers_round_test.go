package membership

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// probeCountingPeers counts probes by the time at which they are sent.
type probeCountingPeers struct {
	fakePeers
	mu           sync.Mutex
	probesByTime map[time.Time]int
}

func (t *probeCountingPeers) Hello(_ context.Context, address string, _ Probe) (ProbeResponse, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.probesByTime[time.Now()]++
	return ProbeResponse{From: Server{ID: address}}, nil
}

// Any peer can supply addresses to probe. A round must spread its probes over time, and still reach every address
// of the longest possible list.
func TestProbe_PacesLongRound(t *testing.T) {
	m, others := newTestMembership(t, cluster.Founders("a:7400"), nil), &probeCountingPeers{probesByTime: map[time.Time]int{}}
	m.cfg.Calls = others
	synctest.Test(t, func(t *testing.T) {
		addresses := make([]string, maxServers+2*maxLearnedAddresses)
		for i := range addresses {
			addresses[i] = fmt.Sprintf("host%d:7400", i)
		}
		began := time.Now()
		responses := m.discovery.probe(t.Context(), addresses)
		if took := time.Since(began); len(responses) != len(addresses) || took > probeTimeout/2 {
			t.Errorf("%d of %d responses after %v", len(responses), len(addresses), took)
		}
		if others.probesByTime[began] != probeBurst || len(others.probesByTime) != 1+len(addresses)-probeBurst {
			t.Errorf("%d probes at once, and %d later send times", others.probesByTime[began], len(others.probesByTime)-1)
		}
	})
}

func TestProbeUntil_StopsWaitingOnceTheLeaderResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := fakePeers{"b:7400": {From: Server{ID: "b"}, Cluster: "x", IsLeader: true}}
		m := newTestMembership(t, threeFounders, peers)
		began := time.Now()
		responses, complete := m.discovery.probeUntil(t.Context(), []string{"b:7400", blackHoleAddress}, untilLeaderResponds("x"))
		if took := time.Since(began); len(responses) != 1 || complete || took != stragglerWait {
			t.Errorf("%d responses after %v, complete: %t; want 1 after %v", len(responses), took, complete, stragglerWait)
		}
	})
}

func TestUntilExpected(t *testing.T) {
	enough := untilExpectedRespond(votingMembers("a"), map[string]bool{"a:7400": true, "b:7400": true})
	for pending, want := range map[string]bool{
		"a:7400": false, // a voter is awaited even if it is unlikely to respond
		"b:7400": true,  // a standby that is unlikely to respond
		"c:7400": false, // a standby that responded in the last round
	} {
		if got := enough(nil, map[string]bool{pending: true}); got != want {
			t.Errorf("with %s pending: got %t, want %t", pending, got, want)
		}
	}
}

func TestSummarizeRound_Leaderless(t *testing.T) {
	_, recorded := newRegistry()
	for _, c := range []struct {
		name    string
		cluster cluster.Cluster
		resp    ProbeResponse
		want    bool
	}{
		{"an empty founder", threeFounders, ProbeResponse{}, true},
		{"an empty replica knows nothing", recorded, ProbeResponse{}, false},
		{"a joining replica knows nothing", recorded, ProbeResponse{Cluster: "x", Joining: true}, false},
		{"a member without a leader", recorded, ProbeResponse{Cluster: "x"}, true},
		{"a leader", recorded, ProbeResponse{Cluster: "x", IsLeader: true}, false},
		{"a follower", recorded, ProbeResponse{Cluster: "x", KnowsLeader: true, Members: votingMembers("b", "c")}, false},
		{"a sole member that does not serve yet", recorded, ProbeResponse{Cluster: "x", KnowsLeader: true, Members: votingMembers("b")}, true},
	} {
		if got := summarizeRound(c.cluster, nil, fakePeers{"b:7400": c.resp}).leaderless; got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
