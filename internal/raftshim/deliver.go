package raftshim

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// raft compares what a leader sends with the log alone. Beside a snapshot that is not enough: the log may be
// shorter, or have entries behind it that were never committed. The rules here are those of the paper (figures 2
// and 13). They rest on this: all up to a snapshot is committed, so every leader that raft follows has the same.

// deliver gives raft one message at a time, so that the log is as it was looked at.
func (t *raftTransport) deliver() {
	for {
		select {
		case rpc := <-t.next:
			if !t.deliverOne(rpc) {
				return
			}
		case <-t.ctx.Done():
			return
		}
	}
}

// deliverOne passes a message to raft and its response to the sender. It reports whether raft can go on.
func (t *raftTransport) deliverOne(rpc raft.RPC) bool {
	switch q := rpc.Command.(type) {
	case localCommand:
		q.run()
		return true
	case *raft.RequestVoteRequest:
		return t.deliverVote(rpc, *q)
	case *raft.AppendEntriesRequest:
		rpc.Command = behind(t.snapshotIndex(), *q)
	case *raft.InstallSnapshotRequest:
		if t.has(q.LastLogIndex, q.LastLogTerm) {
			t.work.Go(func() { t.skip(rpc) })
			return true
		}
	}
	a, ok := t.exchange(rpc)
	if !ok {
		return false
	}
	rpc.RespChan <- a
	// The log stands on that snapshot, and the machine does not. A start restores it.
	if a.Error != nil && rpc.Reader != nil && t.snapshotIndex() > t.raft.AppliedIndex() {
		if t.cfg.Running.Err() == nil { // else Close has ended the restore
			t.cfg.Failed(fmt.Errorf("the leader's snapshot was stored but could not be restored: %w: restart this node", a.Error))
		}
		return false
	}
	return true
}

// exchange passes a message to raft and waits for its response. It reports false if raft has stopped.
// Only deliver's goroutine calls it.
func (t *raftTransport) exchange(rpc raft.RPC) (raft.RPCResponse, bool) {
	rpc.RespChan = t.responses
	select {
	case t.received <- rpc:
	case <-t.ctx.Done():
		return raft.RPCResponse{}, false
	}
	select {
	case a := <-t.responses:
		return a, true
	case <-t.ctx.Done():
		return raft.RPCResponse{}, false
	}
}

// snapshotIndex returns that of the newest snapshot, 0 for none.
func (t *raftTransport) snapshotIndex() uint64 {
	if newest, _ := t.cfg.Store.Snapshots.List(); len(newest) > 0 {
		return newest[0].Index
	}
	return 0
}

// behind returns an append as raft has to see it beside a snapshot at index.
//
// It commits nothing beyond its own entries: raft would commit up to the end of the log, which may be
// another leader's (G1). And it has neither entries nor a previous one up to index: raft would refuse those, and
// get the same snapshot again without end (upstream issue 697).
func behind(index uint64, q raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	count := uint64(len(q.Entries))
	q.LeaderCommitIndex = min(q.LeaderCommitIndex, q.PrevLogEntry+count)
	if q.PrevLogEntry <= index {
		q.Entries = q.Entries[min(index-q.PrevLogEntry, count):]
		q.PrevLogEntry, q.PrevLogTerm = 0, 0
	}
	return &q
}

// has reports whether this server has the committed entry at index, which is of term, and all before it.
func (t *raftTransport) has(index, term uint64) bool {
	var e raft.Log
	return t.cfg.Store.Logs.GetLog(index, &e) == nil && e.Term == term || index <= t.snapshotIndex()
}

// skip answers a snapshot that this server has, which is true in any term. Its sender has missed an answer, or has
// given up on it long ago. raft would go back to it: to its members, although the log may have later ones (G1), and
// to its index, and panic over entries that the log has no more.
func (t *raftTransport) skip(snapshot raft.RPC) {
	_, err := io.Copy(io.Discard, snapshot.Reader)
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	snapshot.Respond(&raft.InstallSnapshotResponse{RPCHeader: header, Term: t.raft.CurrentTerm(), Success: err == nil}, err)
}
