package raftshim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A candidate can campaign again, although raft ignores TimeoutNow in that state and its own election timer is
// disabled.
func TestTransport_CampaignsAgainAfterASplitVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans, leader := startFollower(t, noopFSM{})
		defer leader.closeNode()
		local := localRaft{trans}
		for range 3 {
			term := trans.raft.CurrentTerm()
			local.Campaign(term, 0)
			voted, _ := trans.cfg.Store.Stable.GetUint64([]byte("LastVoteTerm"))
			if now := trans.raft.CurrentTerm(); now <= term || voted != now || trans.raft.State() != raft.Candidate {
				t.Fatalf("%v in term %d after term %d, with a vote in term %d", trans.raft.State(), now, term, voted)
			}
		}
	})
}

// G5, rule 21: a follower that forgets its leader commits nothing and keeps its log.
func TestTransport_ForgettingTheLeaderCommitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans, leader := startFollower(t, noopFSM{})
		leader.commitIndex = 5
		leader.sendAppend(3, 1, 1, 20)()
		trans.submitCommand(localCommand{run: func() { trans.becomeFollower(3) }})
		synctest.Wait()
		if _, id := trans.raft.LeaderWithID(); id != "" || trans.raft.CurrentTerm() != 3 || trans.raft.CommitIndex() != 5 || trans.raft.LastIndex() != 20 {
			t.Errorf("leader %q, term %d, committed %d of %d", id, trans.raft.CurrentTerm(), trans.raft.CommitIndex(), trans.raft.LastIndex())
		}
	})
}

// Upstream issue 526: a vote depends on term and log alone, not on the voter's configuration.
func TestTransport_VotesForACandidateOutsideItsConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader := startFollower(t, noopFSM{})
		if !leader.requestVote("d", 4)() {
			t.Error("the follower rejected a candidate with a newer log")
		}
		if leader.requestVote("e", 4)() {
			t.Error("the follower voted for two candidates in one term")
		}
	})
}

func TestTransport_RetriesVoteRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans, leader := startFollower(t, noopFSM{})
		defer leader.closeNode()
		grantFrom := time.Now().Add(2 * voteRetryPause)
		leader.grantsVotes = func() bool { return !time.Now().Before(grantFrom) }
		localRaft{trans}.Campaign(trans.raft.CurrentTerm(), 0)
		time.Sleep(3 * voteRetryPause)
		if state := trans.raft.State(); state != raft.Leader {
			t.Errorf("the server is a %v, want the leader", state)
		}
	})
}
