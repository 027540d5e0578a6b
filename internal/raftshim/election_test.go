package raftshim

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// raft ignores TimeoutNow while it is a candidate, and its own election timeout never comes.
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
		leader.commit = 5
		leader.sendAppend(3, 1, 1, 20)()
		trans.submitCommand(localCommand{run: func() { trans.becomeFollower(3) }})
		synctest.Wait()
		if _, id := trans.raft.LeaderWithID(); id != "" || trans.raft.CurrentTerm() != 3 || trans.raft.CommitIndex() != 5 || trans.raft.LastIndex() != 20 {
			t.Errorf("leader %q, term %d, committed %d of %d", id, trans.raft.CurrentTerm(), trans.raft.CommitIndex(), trans.raft.LastIndex())
		}
	})
}
