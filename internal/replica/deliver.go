package replica

import (
	"io"

	"github.com/hashicorp/raft"
)

// passSnapshot returns an append that follows the newest snapshot as one whose previous entry raft
// does not check, and any other message as it is.
//
// raft looks for that entry in the log, or takes the term that it remembers of the log's end. After a snapshot
// was installed over entries that were never committed, the one may be gone and the other is wrong. raft would
// refuse the append and get the same snapshot again, without end (upstream issue 697). Comparing with the
// snapshot's index and term is the check that Raft asks for (the paper, section 7), so the logs still match (G5).
func (r *Replica) passSnapshot(command any) any {
	q, ok := command.(*raft.AppendEntriesRequest)
	if !ok {
		return command
	}
	newest, _ := r.cfg.Store.Snapshots.List()
	if len(newest) == 0 || newest[0].Index != q.PrevLogEntry || newest[0].Term != q.PrevLogTerm {
		return command
	}
	checked := *q
	checked.PrevLogEntry, checked.PrevLogTerm = 0, 0
	return &checked
}

// skipSnapshot answers a snapshot whose last entry the log has, and reports whether rpc was one.
//
// Its sender has missed an answer, or has given up on it long ago. raft would install it and go back to its
// members, although the log may have later ones: it would count the wrong majority (G1). In Raft
// nothing is installed then (the paper, figure 13). The answer is true in any term: that entry is committed, and here.
func (t *raftTransport) skipSnapshot(rpc raft.RPC) bool {
	q, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	if !ok {
		return false
	}
	var last raft.Log
	if t.r.cfg.Store.Logs.GetLog(q.LastLogIndex, &last) != nil || last.Term != q.LastLogTerm {
		return false
	}
	if newest, _ := t.r.cfg.Store.Snapshots.List(); len(newest) > 0 && newest[0].Index > t.r.raft.AppliedIndex() {
		return false // the log stands on one that was stored and not restored
	}
	t.work.Go(func() {
		_, err := io.Copy(io.Discard, rpc.Reader)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
		rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: header, Term: t.r.raft.CurrentTerm(), Success: err == nil}, err)
	})
	return true
}
