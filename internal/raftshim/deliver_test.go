package raftshim

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// trailingLogs is the number of entries that the follower keeps after a snapshot.
const trailingLogs = 16

// scriptedLeader is the transport of the follower "a", through which a test acts as the leader "b".
type scriptedLeader struct {
	*raft.InmemTransport
	incoming chan raft.RPC
	commit   uint64
	diskBusy chan struct{} // a test fills it to block the follower's writes
	failures chan error

	closeNode context.CancelFunc // ends the follower's Config.Running
}

func (l *scriptedLeader) Consumer() <-chan raft.RPC { return l.incoming }

var leaderHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}

// send returns when the follower has queued rpc. The returned function waits for the response, and reports whether it
// is a success.
func (l *scriptedLeader) send(rpc raft.RPC) (accepted func() bool) {
	answer := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	l.incoming <- rpc
	return func() bool {
		a := <-answer
		if res, is := a.Response.(*raft.AppendEntriesResponse); is {
			return res.Success
		}
		return a.Response.(*raft.InstallSnapshotResponse).Success
	}
}

// fourthVoterIndex is the index of the entry that adds a fourth voter.
const fourthVoterIndex = 121

// sendAppend sends the entries of term after prev, up to last.
func (l *scriptedLeader) sendAppend(term, prev, prevTerm, last uint64) (accepted func() bool) {
	q := &raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: term, PrevLogEntry: prev, PrevLogTerm: prevTerm, LeaderCommitIndex: l.commit}
	for i := prev + 1; i <= last; i++ {
		e := &raft.Log{Index: i, Term: term}
		if i == fourthVoterIndex {
			e.Type, e.Data = raft.LogConfiguration, raft.EncodeConfiguration(voters("a", "b", "c", "d"))
		}
		q.Entries = append(q.Entries, e)
	}
	return l.send(raft.RPC{Command: q})
}

// sendSnapshot sends a snapshot with three voters that ends with an entry of term.
func (l *scriptedLeader) sendSnapshot(term, index uint64) (accepted func() bool) {
	return l.send(raft.RPC{Reader: strings.NewReader("state"), Command: &raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(voters("a", "b", "c")), ConfigurationIndex: 1, Size: 5,
	}})
}

// blockableLog is a log store whose writes block while diskBusy is full.
type blockableLog struct {
	raft.LogStore
	diskBusy chan struct{}
}

func (l blockableLog) StoreLogs(entries []*raft.Log) error {
	l.diskBusy <- struct{}{}
	<-l.diskBusy
	return l.LogStore.StoreLogs(entries)
}

// startFollower runs "a" on a real store, without the failure detector, so that it never campaigns by itself.
func startFollower(t *testing.T, fsm raft.FSM) (*raftTransport, *scriptedLeader) {
	t.Helper()
	store, err := raftstore.Open(raftstore.Directory(t.TempDir()), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	leader := &scriptedLeader{incoming: make(chan raft.RPC), diskBusy: make(chan struct{}, 1), failures: make(chan error, 1)}
	_, leader.InmemTransport = raft.NewInmemTransport("a")
	running, cancel := context.WithCancel(t.Context())
	leader.closeNode = cancel
	trans := newRaftTransport(Config{
		Self: "a", Store: store, Transport: leader, Host: stubHost{}, Logger: hclog.NewNullLogger(), SilenceTimeout: time.Hour,
		Failed: func(err error) { leader.failures <- err }, Operating: running, Running: running,
	})
	c := raftConfig()
	c.TrailingLogs = trailingLogs
	if err := Bootstrap(c, store, leader, voters("a", "b", "c")); err != nil {
		t.Fatal(err)
	}
	if err := trans.startRaft(*c, fsm, blockableLog{store.Logs, leader.diskBusy}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(trans.raft.Shutdown().Error(), store.Close()); err != nil {
			t.Error(err)
		}
		trans.stopAndWait()
	})
	return trans, leader
}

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
			leader.commit = snapshot + 2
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
			if term, index := trans.cfg.Store.Last(); term != 3 || index != snapshot+2 || trans.raft.AppliedIndex() != index {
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
			leader.commit = fourthVoterIndex + 1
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
			leader.commit = 21
			leader.sendAppend(3, 20, 3, 21) // raft would panic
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

// A former leader learns of the later term even from the response to a snapshot that raft does not see.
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

// A snapshot that has stalled must not block raft once its sender has started another.
func TestTransport_AbortsASupersededSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader := startFollower(t, noopFSM{})
		stalled, _ := io.Pipe()
		defer stalled.Close()
		leader.send(raft.RPC{Reader: stalled, Command: &raft.InstallSnapshotRequest{
			RPCHeader: leaderHeader, SnapshotVersion: 1, Term: 3, LastLogIndex: 20, LastLogTerm: 3,
			Configuration: raft.EncodeConfiguration(voters("a", "b", "c")), ConfigurationIndex: 1, Size: 5,
		}})
		accepted := false
		go func() { accepted = leader.sendSnapshot(3, 30)() }()
		synctest.Wait()
		if !accepted {
			t.Error("the second snapshot waits for the first")
		}
	})
}
