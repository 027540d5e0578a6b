package raftshim

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// G1, G5, upstream issue 697: a follower has entries that were never committed, and receives a snapshot from the next
// leader. Wherever those entries end, it applies none of them, and accepts the entries after the snapshot.
func TestTransport_ContinuesAfterASnapshot(t *testing.T) {
	const snapshot = 20
	for name, end := range map[string]uint64{
		"ahead of the log":                            snapshot - 1,
		"at the end of the log":                       snapshot,
		"within the log":                              snapshot + 1,
		"at the index to which raft compacts the log": snapshot + trailingLogs,
	} {
		t.Run(name, func(t *testing.T) {
			trans, leader := startFollower(t, noopFSM{})
			if !leader.sendAppend(2, 1, 1, end)() || !leader.sendSnapshot(3, snapshot)() {
				t.Fatal("the entries of term 2 or the snapshot were refused")
			}
			leader.commitIndex = snapshot + 2
			switch {
			case leader.sendAppend(2, snapshot, 3, snapshot+2)():
				t.Error("the follower accepted an append of a former leader")
			case leader.sendAppend(3, snapshot+1, 3, snapshot+2)():
				t.Error("the follower accepted entries after one that it does not have")
			case !leader.sendAppend(3, snapshot, 3, snapshot)(), !leader.sendAppend(3, snapshot-9, 3, snapshot-5)():
				t.Error("the follower rejected entries that it already has")
			case trans.raft.AppliedIndex() != snapshot:
				t.Errorf("applied up to %d, which the leader has not sent", trans.raft.AppliedIndex())
			case !leader.sendAppend(3, snapshot-5, 3, snapshot+2)():
				t.Error("the follower rejected the entries after the snapshot")
			}
			if term, index := trans.cfg.Store.LastEntry(); term != 3 || index != snapshot+2 || trans.raft.AppliedIndex() != index {
				t.Errorf("the log ends with entry %d of term %d, %d are applied; want %d of term 3", index, term, trans.raft.AppliedIndex(), snapshot+2)
			}
		})
	}
}

// G1, G5: a late or duplicate snapshot changes neither the members nor the applied state.
func TestTransport_IgnoresARedundantSnapshot(t *testing.T) {
	for name, script := range map[string]func(*scriptedLeader) bool{
		"the log has its last entry": func(l *scriptedLeader) bool {
			return l.sendAppend(3, 1, 1, fourthVoterIndex)() && l.sendSnapshot(3, fourthVoterIndex-1)()
		},
		"its last entry is being written": func(l *scriptedLeader) bool {
			l.diskBusy <- struct{}{}
			appended, installed := l.sendAppend(3, 1, 1, fourthVoterIndex), l.sendSnapshot(3, fourthVoterIndex-1)
			<-l.diskBusy
			return appended() && installed()
		},
		"the log begins right after it": func(l *scriptedLeader) bool {
			l.sendAppend(2, 1, 1, 100+trailingLogs)()
			return l.sendSnapshot(3, 100)() && l.sendAppend(3, 100, 3, fourthVoterIndex)() && l.sendSnapshot(3, 100)()
		},
		"it is older than the log": func(l *scriptedLeader) bool {
			return l.sendSnapshot(3, 100)() && l.sendAppend(3, 100, 3, fourthVoterIndex)() && l.sendSnapshot(3, 50)()
		},
	} {
		t.Run(name, func(t *testing.T) {
			trans, leader := startFollower(t, noopFSM{})
			if !script(leader) {
				t.Error("the follower rejected a message")
			}
			leader.commitIndex = fourthVoterIndex + 1
			if !leader.sendAppend(3, fourthVoterIndex-1, 3, fourthVoterIndex+1)() || trans.raft.AppliedIndex() != fourthVoterIndex+1 {
				t.Errorf("applied up to %d, want %d", trans.raft.AppliedIndex(), fourthVoterIndex+1)
			}
			if got := trans.servers(); !slices.Equal(got, voters("a", "b", "c", "d").Servers) {
				t.Errorf("got the voters %v, want 4", got)
			}
		})
	}
}

type unrestorableFSM struct{ noopFSM }

func (unrestorableFSM) Restore(io.ReadCloser) error { return io.ErrUnexpectedEOF }

// G5: if the store has a snapshot that the state machine lacks, continuing would skip the entries that it covers.
func TestTransport_StopsWhenASnapshotIsNotRestored(t *testing.T) {
	for _, closes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			_, leader := startFollower(t, unrestorableFSM{})
			if closes {
				leader.closeNode()
			}
			if leader.sendSnapshot(3, 20)() {
				t.Error("the follower accepted the snapshot")
			}
			leader.commitIndex = 21
			leader.sendAppend(3, 20, 3, 21) // raft would panic if this append reached it
			synctest.Wait()
			if (len(leader.failures) == 0) != closes {
				t.Fatalf("closing: %t; got %d failures", closes, len(leader.failures))
			}
			if !closes && !strings.Contains((<-leader.failures).Error(), io.ErrUnexpectedEOF.Error()) {
				t.Error("the failure does not name its cause")
			}
		})
	}
}

// A redundant snapshot may take long to arrive. raft must receive the leader's appends meanwhile.
func TestTransport_RedundantSnapshotDoesNotBlockAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader := startFollower(t, noopFSM{})
		leader.sendAppend(3, 1, 1, 20)()
		state, slow := io.Pipe()
		defer slow.Close()
		leader.send(raft.RPC{Reader: state, Command: &raft.InstallSnapshotRequest{RPCHeader: leaderHeader, Term: 3, LastLogIndex: 20, LastLogTerm: 3}})
		accepted := false
		go func() { accepted = leader.sendAppend(3, 20, 3, 21)() }()
		synctest.Wait()
		if !accepted {
			t.Error("an append waits for the snapshot")
		}
	})
}

// A redundant snapshot never reaches raft, but the response must still report the later term to a former leader.
func TestTransport_ReportsItsTermForARedundantSnapshot(t *testing.T) {
	_, leader := startFollower(t, noopFSM{})
	leader.sendAppend(3, 1, 1, 20)()
	leader.sendAppend(4, 20, 3, 21)()
	answer := make(chan raft.RPCResponse, 1)
	leader.incoming <- raft.RPC{Reader: strings.NewReader(""), RespChan: answer,
		Command: &raft.InstallSnapshotRequest{RPCHeader: leaderHeader, Term: 3, LastLogIndex: 20, LastLogTerm: 3}}
	if got := (<-answer).Response.(*raft.InstallSnapshotResponse).Term; got != 4 {
		t.Errorf("got term %d, want 4", got)
	}
}
