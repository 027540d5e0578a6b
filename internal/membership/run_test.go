package membership_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// These tests need Raft, so they run whole nodes in virtual time. test/membership has the longer scenarios.

// The first call of RemoveIfLeader removes the member and asks the caller to repeat the call. The second call finds
// nothing to remove.
func TestRemoveIfLeader_RequestsAnotherPass(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		for _, id := range nodetest.ABC {
			c.Start(id)
		}
		c.Ready()
		leader, follower := nodetest.Parts(c.Leader()).Members, c.Follower()
		c.Close(follower)
		time.Sleep(10 * time.Second)
		serverID := nodetest.Parts(follower).Members.ServerID()
		if got := leader.SilentMembers(); !slices.Equal(got, []string{serverID}) {
			t.Errorf("the silent members are %v, want %s", got, serverID)
		}
		err := leader.RemoveIfLeader(t.Context(), follower.ID())
		if got := len(leader.Members()); !errors.Is(err, lease.ErrUnknownOutcome) || got != 2 {
			t.Errorf("first pass: %v with %d members, want %v with 2", err, got, lease.ErrUnknownOutcome)
		}
		if err := leader.RemoveIfLeader(t.Context(), follower.ID()); err != nil {
			t.Errorf("second pass: %v", err)
		}
	})
}

// The cluster record tracks the voters as replicas come and go. The last replica to retire records that no lease is
// left.
func TestRun_RecordFollowsVoters(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c", "d"} {
			s.StartReplica(id)
		}
		s.Ready()
		for _, step := range []struct {
			voters int
			retire []string
		}{{3, []string{"a"}}, {3, []string{"b", "c"}}, {1, []string{"d"}}} {
			s.AwaitVoters(step.voters)
			s.Eventually("the record has one set of voters", func() bool {
				sets := s.Memory.Record().Voters
				return len(sets) == 1 && len(sets[0]) == step.voters
			})
			for _, id := range step.retire {
				s.Retire(id)
			}
		}
		if got := s.Memory.Record().TTL; got != 0 {
			t.Errorf("the recorded TTL is %v after the last voter retired without leases, want 0", got)
		}
	})
}
