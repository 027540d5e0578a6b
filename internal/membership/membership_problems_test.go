package membership_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// A replica that starts right after most voters have crashed chooses their cluster, but never receives its log. It must
// still name the missing voters, as the surviving member does, and stop doing so when they are back.
func TestRun_NewReplicaExplainsAnOutage(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas(nodetest.ABC...)
		s.Ready()
		s.AwaitVoters(3)
		survivor := s.Leader()
		var crashed []string
		for _, id := range nodetest.ABC {
			if id != survivor.ID() {
				s.Crash(s.Network, s.Nodes[id])
				crashed = append(crashed, id)
			}
		}
		replica := s.StartReplica("d")
		time.Sleep(30 * time.Second)
		got, want := replica.Status(), survivor.Status().Waiting
		if got.Cluster == "" || got.Waiting != want || !strings.Contains(want, "no majority of the voters") {
			t.Errorf("the new replica of cluster %q waits for %q, want the survivor's reason, %q", got.Cluster, got.Waiting, want)
		}

		s.StartReplicas(crashed...)
		s.Ready()
		if got := replica.Status().Waiting; got != "" {
			t.Errorf("after the outage, the new replica waits for %q", got)
		}
	})
}
