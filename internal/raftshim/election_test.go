package raftshim

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// raft ignores TimeoutNow while it is a candidate, and its own election timeout never comes.
func TestTransport_CampaignsAgainAfterASplitVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, leader := follows(t, noFSM{})
		defer leader.closeNode()
		local := localRaft{r}
		for range 3 {
			term := r.raft.CurrentTerm()
			local.Campaign(term, 0)
			voted, _ := r.cfg.Store.Stable.GetUint64([]byte("LastVoteTerm"))
			if now := r.raft.CurrentTerm(); now <= term || voted != now || r.raft.State() != raft.Candidate {
				t.Fatalf("%v in term %d after term %d, with a vote in term %d", r.raft.State(), now, term, voted)
			}
		}
	})
}

// G5, rule 21: a follower that forgets its leader commits nothing and keeps its log.
func TestTransport_ForgettingTheLeaderCommitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, leader := follows(t, noFSM{})
		leader.commit = 5
		leader.appends(3, 1, 1, 20)()
		r.submit(localCommand{run: func() { r.becomeFollower(3) }})
		synctest.Wait()
		if _, id := r.raft.LeaderWithID(); id != "" || r.raft.CurrentTerm() != 3 || r.raft.CommitIndex() != 5 || r.raft.LastIndex() != 20 {
			t.Errorf("leader %q, term %d, committed %d of %d", id, r.raft.CurrentTerm(), r.raft.CommitIndex(), r.raft.LastIndex())
		}
	})
}
