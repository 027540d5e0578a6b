package raftshim

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/clock"
)

// maxHold is how long an idle append is held at most. It then goes out on a tick, and repairs a commit
// index that the follower has lost unnoticed.
const maxHold = 10 * time.Second

// holdIdleAppend holds back an append that tells f nothing new, and reports whether to skip it.
//
// raft repeats the commit index to every server once per commit timeout, and sets no timer while it
// waits here. When a new entry is stored, raft must be free to send it at once, so the held append is
// skipped and reported as successful.
//
// That synthetic success is safe because the append has no entries (rule 20). raft advances a follower's
// match index, and so the commit index, only by the entries of a successful append. Its only other uses
// of the response are VerifyLeader and the leader lease, and neither is in use.
func (t *raftTransport) holdIdleAppend(f *peer, req *raft.AppendEntriesRequest) (skip bool, err error) {
	t.mu.Lock()
	if len(req.Entries) > 0 || t.stored > req.PrevLogEntry || f.settled == 0 || f.settled != req.PrevLogEntry {
		t.mu.Unlock()
		return false, nil
	}
	released := make(chan bool, 1)
	f.held = released
	t.mu.Unlock()
	if change := t.cfg.Host.Change(); t.leadsIn(req.Term) {
		select {
		case skip = <-released:
		case <-change:
		case <-time.After(maxHold - time.Second + clock.UntilTick(time.Second)):
		case <-t.cfg.Running.Done():
		}
	}
	if !t.leadsIn(req.Term) {
		return false, raft.ErrLeadershipLost
	}
	return skip, nil
}

// release ends the hold of f's idle append, if there is one. t.mu is held.
func (f *peer) release(skip bool) {
	if f.held != nil {
		f.held <- skip
		f.held = nil
	}
}

// wakeAll releases every held append. stored is the index of a new last entry, which makes them
// obsolete, or 0 to send them.
func (t *raftTransport) wakeAll(stored uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stored = cmp.Or(stored, t.stored)
	for _, f := range t.peers {
		f.release(stored > 0)
	}
}

// resendCommitIndex makes raft send the commit index to f again. A server loses it when it restarts.
func (t *raftTransport) resendCommitIndex(f *peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f.settled = 0
	f.release(false)
}
