package membership

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A probe's content is not trusted: only the response from the claimed address moves a member.
func TestHandleProbe_ProbesBackBeforeLearningAddress(t *testing.T) {
	peers := fakePeers{}
	m := newRestartedVoter(t, threeFounders, peers)
	moved := Server{ID: "b", Node: "b", Address: "moved:7400", Incarnation: 2}
	m.HandleProbe(Probe{From: moved, Cluster: "x"})
	if got, _ := m.Address("b"); got != "b:7400" {
		t.Errorf("nothing responds at the new address, but the member is at %q", got)
	}
	peers["moved:7400"] = ProbeResponse{From: moved, Cluster: "x"}
	m.HandleProbe(Probe{From: moved, Cluster: "x"})
	if got, _ := m.Address("b"); got != "moved:7400" {
		t.Errorf("the member responds at its new address, but is at %q", got)
	}
}

func TestHandleProbe_OmitsMembersThatMatchDigest(t *testing.T) {
	m := newRestartedVoter(t, threeFounders, nil)
	full := m.HandleProbe(Probe{From: runningServer("b"), Cluster: "x"})
	short := m.HandleProbe(Probe{From: runningServer("b"), Cluster: "x", Digest: digestMembers(full.Members)})
	if len(full.Members) != 3 || full.SameMembers || len(short.Members) != 0 || !short.SameMembers {
		t.Errorf("without a digest: %+v; with one: %+v", full, short)
	}
}

func TestHandleProbe_RemembersCallersOfOwnClusterBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRestartedVoter(t, threeFounders, nil)
		m.HandleProbe(Probe{From: runningServer("joiner"), Cluster: "x"})
		m.HandleProbe(Probe{From: runningServer("foreign"), Cluster: "y"})
		if got, want := m.discovery.probeTargets(), []string{"b:7400", "c:7400", "joiner:7400"}; !slices.Equal(got, want) {
			t.Errorf("probes %v, want %v", got, want)
		}
		time.Sleep(learnedAddressTTL + 1)
		if got, want := m.discovery.probeTargets(), []string{"b:7400", "c:7400"}; !slices.Equal(got, want) {
			t.Errorf("later probes %v, want %v", got, want)
		}
	})
}
