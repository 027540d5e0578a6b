package raftshim

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/base/clock"
)

// maxIdleHold is the longest time that an idle append is held back. The append is then sent on a tick of package clock,
// in case the follower has lost its commit index without the leader noticing.
const maxIdleHold = 10 * time.Second

// holdIdleAppend holds back an append that carries nothing new for f, and reports whether to skip it.
//
// raft repeats the commit index to every server once per commit timeout, and sets no timer while it waits here. When a
// new entry is stored, raft must be free to send it at once, so the held append is skipped and reported as successful.
//
// That synthetic success is safe because the append has no entries (rule 20). raft advances a follower's match index,
// and so the commit index, only by the entries of a successful append. Its only other uses of the response are
// VerifyLeader and the leader lease, and neither is in use.
func (t *raftTransport) holdIdleAppend(f *followerState, req *raft.AppendEntriesRequest) (skip bool, err error) {
	t.mu.Lock()
	if len(req.Entries) > 0 || t.lastStoredIndex > req.PrevLogEntry || f.committedLastIndex == 0 || f.committedLastIndex != req.PrevLogEntry {
		t.mu.Unlock()
		return false, nil
	}
	released := make(chan bool, 1)
	f.idleRelease = released
	t.mu.Unlock()
	if change := t.cfg.Host.Change(); t.leadsIn(req.Term) {
		select {
		case skip = <-released:
		case <-change:
		case <-time.After(maxIdleHold - time.Second + clock.UntilTick(time.Second)):
		case <-t.cfg.Running.Done():
		}
	}
	if !t.leadsIn(req.Term) {
		return false, raft.ErrLeadershipLost
	}
	return skip, nil
}

// releaseIdleAppend stops holding back the idle append to f, if there is one. raftTransport.mu is held.
func (f *followerState) releaseIdleAppend(skip bool) {
	if f.idleRelease != nil {
		f.idleRelease <- skip
		f.idleRelease = nil
	}
}

// releaseIdleAppends releases every held append. stored is the index of the leader's new last entry, or 0 if there is
// no new entry. A new entry makes the held appends obsolete, so they are skipped. Otherwise they are sent.
func (t *raftTransport) releaseIdleAppends(stored uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastStoredIndex = cmp.Or(stored, t.lastStoredIndex)
	for _, f := range t.followers {
		f.releaseIdleAppend(stored > 0)
	}
}

// resendCommitIndex makes raft send the commit index to f again, because a server forgets the commit index when it
// restarts.
func (t *raftTransport) resendCommitIndex(f *followerState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f.committedLastIndex = 0
	f.releaseIdleAppend(false)
}
