package raftshim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Only the failure detector starts elections. Without it, a follower waits for its leader indefinitely.
func TestServer_RaftTimersNeverFire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans, leader := startFollower(t, noopFSM{})
		leader.sendAppend(3, 1, 1, 2)()
		time.Sleep(time.Hour)
		if _, id := trans.raft.LeaderWithID(); id != "b" || trans.raft.State() != raft.Follower {
			t.Errorf("the server is a %v with the leader %q, want a follower of b", trans.raft.State(), id)
		}
	})
}

// raft stays a candidate when another server wins the same term.
func TestServer_RoleAfterALostElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans, leader := startFollower(t, noopFSM{})
		defer leader.closeNode()
		s := &Server{trans}
		localRaft{trans}.Campaign(trans.raft.CurrentTerm(), 0)
		if got := s.Role(); got != raft.Candidate {
			t.Errorf("during the election the role is %v, want Candidate", got)
		}
		leader.sendAppend(trans.raft.CurrentTerm(), 1, 1, 2)()
		if got := s.Role(); got != raft.Follower {
			t.Errorf("after the election the role is %v, want Follower", got)
		}
	})
}
