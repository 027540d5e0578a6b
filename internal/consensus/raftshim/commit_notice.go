package raftshim

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// A follower learns that an entry is committed from the next append. On an idle cluster, raft sends that only after one to
// two commit timeouts, and a watch on the follower would lag by as much. So a follower that has a watch asks for a notice:
// the same empty append, sent sooner.
//
// A notice is an append that raft itself could have sent. It names an entry of the leader's term that is committed, and
// raft sees neither it nor its response, so it changes no match index and commits nothing on the leader.
//
// The request for it is the field NoRetryBackoff of a successful response, which raft reads only in a rejection.

// minNoticeDelay is the shortest time that a notice waits for the next entry, which would make it unnecessary.
const minNoticeDelay = time.Millisecond

// requestNotice marks the response to an accepted append if this server has a watch.
func (t *raftTransport) requestNotice(response any) {
	if res, ok := response.(*raft.AppendEntriesResponse); ok && res.Success && t.cfg.Watched != nil {
		res.NoRetryBackoff = t.cfg.Watched()
	}
}

// sendNotice reports to f, in the background, that the entries which it has just accepted in req are committed. It sends
// nothing if they are still uncommitted after a delay, or if another entry has followed.
//
// A notice in flight holds up the next append. The delay is therefore twice the time of an append, within which a caller
// that writes again at once has done so.
func (t *raftTransport) sendNotice(f *followerState, req *raft.AppendEntriesRequest) {
	last := req.Entries[len(req.Entries)-1]
	notice := *req
	notice.PrevLogEntry, notice.PrevLogTerm, notice.LeaderCommitIndex, notice.Entries = last.Index, last.Term, last.Index, nil
	delay := max(minNoticeDelay, 2**f.appendDuration.Load())
	t.goroutines.Go(func() {
		if !wait.Sleep(t.cfg.Running, delay) {
			return
		}
		t.mu.Lock()
		unnecessary := t.lastStoredIndex > notice.PrevLogEntry || f.committedLastIndex == notice.PrevLogEntry
		t.mu.Unlock()
		// Check the term last: a later leader may have committed another entry at that index.
		if !unnecessary && t.raft.CommitIndex() >= notice.LeaderCommitIndex && t.leadsIn(notice.Term) {
			_ = t.sendSerialized(f, &notice, &raft.AppendEntriesResponse{}) // after a failure, raft's own append follows
		}
	})
}
