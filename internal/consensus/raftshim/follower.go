package raftshim

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// followerState is the state of the replication to one server in one term. raftTransport.mu guards the fields after
// sendSemaphore.
type followerState struct {
	id            raft.ServerID
	term          uint64
	failedAppends atomic.Int64  // the number of consecutive appends of raft that have failed
	storedIndex   atomic.Uint64 // the last entry that the follower has acknowledged, even in an early append
	// appendDuration is how long the latest append with entries took, in any term. It is nil if there has been none.
	appendDuration atomic.Pointer[time.Duration]
	// sendSemaphore allows only one append in flight. A second append would take the connection that is kept open for
	// heartbeats. If the follower's disk then stalled, a heartbeat might not have time to open another connection.
	sendSemaphore       chan struct{}
	earlyAppendTemplate *raft.AppendEntriesRequest // template of the next early append; nil while none may be sent
	pendingEarlyAppend  *earlyAppend               // the early append that raft has not sent itself yet, or nil

	matchIndex uint64    // the last index that the follower has accepted; updated only while the follower is nearly caught up
	acceptedAt time.Time // when the follower accepted matchIndex

	committedLastIndex uint64    // the follower's last index, if the follower knows that this entry is committed; otherwise 0
	idleRelease        chan bool // capacity 1: releases the append that holdIdleAppend holds; may be nil

	extension extensionLimit
}

// follower returns the state of the server id in term. Each term gets a new state, so that an append in flight from an
// earlier term blocks nothing.
//
// raft's replication of an ended term can wake from its backoff 10 s later, when this server may lead again. It gets a
// state that is not kept (rule 34). If that replaced the later term's state, nothing would release the idle append that
// is held there, and the follower would get no entry for up to maxIdleHold.
//
// The state of a removed server is not kept either. raft sends such a server one last append.
func (t *raftTransport) follower(id raft.ServerID, term uint64) *followerState {
	t.mu.Lock()
	defer t.mu.Unlock()
	latest := t.followers[id]
	if latest != nil && latest.term == term {
		return latest
	}
	f := &followerState{id: id, term: term, sendSemaphore: make(chan struct{}, 1)}
	if latest != nil {
		f.appendDuration.Store(latest.appendDuration.Load())
	}
	isNewest := latest == nil || latest.term < term
	if member, _ := findServer(t.servers(), string(id)); member && isNewest {
		t.followers[id] = f
	}
	return f
}

// forgetRemovedServers drops the state of each server that leaves the configuration, until raft has stopped. Replicas
// without persistent volumes get a new server ID at every start, so the states would otherwise grow with each rollout.
func (t *raftTransport) forgetRemovedServers() {
	for {
		change := t.cfg.Host.Change()
		t.mu.Lock()
		servers := t.servers()
		maps.DeleteFunc(t.followers, func(id raft.ServerID, _ *followerState) bool {
			member, _ := findServer(servers, string(id))
			return !member
		})
		t.mu.Unlock()
		select {
		case <-change:
		case <-t.ctx.Done():
			return
		}
	}
}
