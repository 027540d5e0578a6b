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

// timedPeers counts probes by the time at which they are sent.
type timedPeers struct {
	fakePeers
	mu sync.Mutex
	at map[time.Time]int
}

func (t *timedPeers) Hello(_ context.Context, address string, _ Probe) (ProbeResponse, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at[time.Now()]++
	return ProbeResponse{From: Server{ID: address}}, nil
}

// G8: any peer can supply addresses. A round does not probe them all at once, but reaches the largest possible number.
func TestProbe_PacesLongRound(t *testing.T) {
	m, others := newTestMembership(t, cluster.Founders("a:7400"), nil), &timedPeers{at: map[time.Time]int{}}
	m.cfg.Calls = others
	synctest.Test(t, func(t *testing.T) {
		addresses := make([]string, maxServers+2*maxCallers)
		for i := range addresses {
			addresses[i] = fmt.Sprintf("host%d:7400", i)
		}
		began := time.Now()
		responses := m.discovery.probe(t.Context(), addresses)
		if took := time.Since(began); len(responses) != len(addresses) || took > probeTimeout/2 {
			t.Errorf("%d of %d responses after %v", len(responses), len(addresses), took)
		}
		if others.at[began] != probeBurst || len(others.at) != 1+len(addresses)-probeBurst {
			t.Errorf("%d probes at once, and %d later send times", others.at[began], len(others.at)-1)
		}
	})
}

func TestProbeUntil_StopsWaitingOnceTheLeaderResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := fakePeers{"b:7400": {From: Server{ID: "b"}, Cluster: "x", IsLeader: true}}
		m := newTestMembership(t, threeFounders, peers)
		began := time.Now()
		responses, complete := m.discovery.probeUntil(t.Context(), []string{"b:7400", blackHole}, untilLeaderOf("x"))
		if took := time.Since(began); len(responses) != 1 || complete || took != stragglerWait {
			t.Errorf("%d responses after %v, complete: %t; want 1 after %v", len(responses), took, complete, stragglerWait)
		}
	})
}

func TestUntilExpected(t *testing.T) {
	enough := untilExpected(voting("a"), map[string]bool{"a:7400": true, "b:7400": true})
	for pending, want := range map[string]bool{
		"a:7400": false, // a voter, even though it is doubtful
		"b:7400": true,  // a doubtful standby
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
		{"a follower", recorded, ProbeResponse{Cluster: "x", KnowsLeader: true, Members: voting("b", "c")}, false},
		{"a sole member that does not serve yet", recorded, ProbeResponse{Cluster: "x", KnowsLeader: true, Members: voting("b")}, true},
	} {
		if got := summarizeRound(c.cluster, nil, fakePeers{"b:7400": c.resp}).leaderless; got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
