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

// trailing is how many entries the follower keeps at a snapshot.
const trailing = 16

// scripted is the transport of the follower "a", on which a test plays the leader "b".
type scripted struct {
	*raft.InmemTransport
	sent   chan raft.RPC
	commit uint64
	disk   chan struct{} // has an element while the follower must not write
	failed chan error

	closeNode context.CancelFunc // ends the follower's Config.Running
}

func (l *scripted) Consumer() <-chan raft.RPC { return l.sent }

var fromB = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}

// send returns when the follower has rpc in line. What it returns waits for the answer, and reports whether that is yes.
func (l *scripted) send(rpc raft.RPC) (taken func() bool) {
	answer := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	l.sent <- rpc
	return func() bool {
		a := <-answer
		if res, is := a.Response.(*raft.AppendEntriesResponse); is {
			return res.Success
		}
		return a.Response.(*raft.InstallSnapshotResponse).Success
	}
}

// joins is the index of the entry that makes four voters of three.
const joins = 121

// appends sends the entries of term behind prev, up to last.
func (l *scripted) appends(term, prev, prevTerm, last uint64) (taken func() bool) {
	q := &raft.AppendEntriesRequest{RPCHeader: fromB, Term: term, PrevLogEntry: prev, PrevLogTerm: prevTerm, LeaderCommitIndex: l.commit}
	for i := prev + 1; i <= last; i++ {
		e := &raft.Log{Index: i, Term: term}
		if i == joins {
			e.Type, e.Data = raft.LogConfiguration, raft.EncodeConfiguration(voters("a", "b", "c", "d"))
		}
		q.Entries = append(q.Entries, e)
	}
	return l.send(raft.RPC{Command: q})
}

// installs sends a snapshot with three voters that ends with an entry of term.
func (l *scripted) installs(term, index uint64) (taken func() bool) {
	return l.send(raft.RPC{Reader: strings.NewReader("state"), Command: &raft.InstallSnapshotRequest{
		RPCHeader: fromB, SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(voters("a", "b", "c")), ConfigurationIndex: 1, Size: 5,
	}})
}

// heldLog writes only while disk is empty.
type heldLog struct {
	raft.LogStore
	disk chan struct{}
}

func (l heldLog) StoreLogs(entries []*raft.Log) error {
	l.disk <- struct{}{}
	<-l.disk
	return l.LogStore.StoreLogs(entries)
}

// follows runs "a" on a real store, as a follower that never stands.
func follows(t *testing.T, fsm raft.FSM) (*raftTransport, *scripted) {
	t.Helper()
	store, err := raftstore.Open(raftstore.Directory(t.TempDir()), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	leader := &scripted{sent: make(chan raft.RPC), disk: make(chan struct{}, 1), failed: make(chan error, 1)}
	_, leader.InmemTransport = raft.NewInmemTransport("a")
	running, cancel := context.WithCancel(t.Context())
	leader.closeNode = cancel
	r := newRaftTransport(Config{
		Self: "a", Store: store, Transport: leader, Host: stubHost{}, Logger: hclog.NewNullLogger(), SilenceTimeout: time.Hour,
		Failed: func(err error) { leader.failed <- err }, Operating: running, Running: running,
	})
	c := raftConfig()
	c.TrailingLogs = trailing
	if err := Bootstrap(c, store, leader, voters("a", "b", "c")); err != nil {
		t.Fatal(err)
	}
	if err := r.startRaft(*c, fsm, heldLog{store.Logs, leader.disk}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(r.raft.Shutdown().Error(), store.Close()); err != nil {
			t.Error(err)
		}
		r.end()
	})
	return r, leader
}

// G1, G5, upstream issue 697: a follower has entries that were never committed, and gets a snapshot of the next leader.
// Wherever those entries end, it applies none of them, and takes what follows the snapshot.
func TestReplica_GoesOnFromASnapshot(t *testing.T) {
	const snapshot = 20
	for name, end := range map[string]uint64{
		"that is ahead of its log":               snapshot - 1,
		"with which its log ends":                snapshot,
		"within its log":                         snapshot + 1,
		"up to which raft then shortens its log": snapshot + trailing,
	} {
		t.Run(name, func(t *testing.T) {
			r, leader := follows(t, noFSM{})
			if !leader.appends(2, 1, 1, end)() || !leader.installs(3, snapshot)() {
				t.Fatal("the entries of term 2 or the snapshot were refused")
			}
			switch leader.commit = snapshot + 2; {
			case leader.appends(2, snapshot, 3, snapshot+2)():
				t.Error("a former leader was followed")
			case leader.appends(3, snapshot+1, 3, snapshot+2)():
				t.Error("entries were taken that follow one which it does not have")
			case !leader.appends(3, snapshot, 3, snapshot)(), !leader.appends(3, snapshot-9, 3, snapshot-5)():
				t.Error("what it has was refused")
			case r.raft.AppliedIndex() != snapshot:
				t.Errorf("applied up to %d, which the leader has not sent", r.raft.AppliedIndex())
			case !leader.appends(3, snapshot-5, 3, snapshot+2)():
				t.Error("the entries behind the snapshot were refused")
			}
			if term, index := r.cfg.Store.Last(); term != 3 || index != snapshot+2 || r.raft.AppliedIndex() != index {
				t.Errorf("the log ends with entry %d of term %d, %d are applied; want %d of term 3", index, term, r.raft.AppliedIndex(), snapshot+2)
			}
		})
	}
}

// G1, G5: a snapshot that comes late or twice changes neither the members nor what is applied.
func TestReplica_DoesNotGoBackToASnapshot(t *testing.T) {
	for name, script := range map[string]func(*scripted) bool{
		"whose last entry the log has": func(l *scripted) bool {
			return l.appends(3, 1, 1, joins)() && l.installs(3, joins-1)()
		},
		"whose last entry is just being written": func(l *scripted) bool {
			l.disk <- struct{}{}
			appended, installed := l.appends(3, 1, 1, joins), l.installs(3, joins-1)
			<-l.disk
			return appended() && installed()
		},
		"behind which the log begins": func(l *scripted) bool {
			l.appends(2, 1, 1, 100+trailing)()
			return l.installs(3, 100)() && l.appends(3, 100, 3, joins)() && l.installs(3, 100)()
		},
		"from before the log": func(l *scripted) bool {
			return l.installs(3, 100)() && l.appends(3, 100, 3, joins)() && l.installs(3, 50)()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, leader := follows(t, noFSM{})
			if !script(leader) {
				t.Error("something was refused")
			}
			if leader.commit = joins + 1; !leader.appends(3, joins-1, 3, joins+1)() || r.raft.AppliedIndex() != joins+1 {
				t.Errorf("applied up to %d, want %d", r.raft.AppliedIndex(), joins+1)
			}
			if got := r.servers(); !slices.Equal(got, voters("a", "b", "c", "d").Servers) {
				t.Errorf("got the voters %v, want 4", got)
			}
		})
	}
}

type unrestorable struct{ noFSM }

func (unrestorable) Restore(io.ReadCloser) error { return io.ErrUnexpectedEOF }

// G5: with a snapshot in the store that the machine lacks, the entries before it would be left out.
func TestReplica_StopsWhenASnapshotIsNotRestored(t *testing.T) {
	for _, closes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			_, leader := follows(t, unrestorable{})
			if closes {
				leader.closeNode()
			}
			if leader.installs(3, 20)() {
				t.Error("the snapshot was taken")
			}
			leader.commit = 21
			leader.appends(3, 20, 3, 21) // raft would panic
			if synctest.Wait(); (len(leader.failed) == 0) != closes {
				t.Fatalf("while it closes: %t; got %d failures", closes, len(leader.failed))
			}
			if !closes && !strings.Contains((<-leader.failed).Error(), io.ErrUnexpectedEOF.Error()) {
				t.Error("the failure does not name its cause")
			}
		})
	}
}

// A snapshot that is not needed may take long to come. raft hears its leader meanwhile.
func TestReplica_GoesOnBesideASnapshotThatItHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader := follows(t, noFSM{})
		leader.appends(3, 1, 1, 20)()
		state, slow := io.Pipe()
		defer slow.Close()
		leader.send(raft.RPC{Reader: state, Command: &raft.InstallSnapshotRequest{RPCHeader: fromB, Term: 3, LastLogIndex: 20, LastLogTerm: 3}})
		taken := false
		go func() { taken = leader.appends(3, 20, 3, 21)() }()
		if synctest.Wait(); !taken {
			t.Error("an append waits for the snapshot")
		}
	})
}

// A former leader learns of the later term, also from a snapshot that raft does not see.
func TestReplica_TellsItsTermForASnapshotThatItHas(t *testing.T) {
	_, leader := follows(t, noFSM{})
	leader.appends(3, 1, 1, 20)()
	leader.appends(4, 20, 3, 21)()
	answer := make(chan raft.RPCResponse, 1)
	leader.sent <- raft.RPC{Reader: strings.NewReader(""), RespChan: answer,
		Command: &raft.InstallSnapshotRequest{RPCHeader: fromB, Term: 3, LastLogIndex: 20, LastLogTerm: 3}}
	if got := (<-answer).Response.(*raft.InstallSnapshotResponse).Term; got != 4 {
		t.Errorf("got term %d, want 4", got)
	}
}

// A snapshot that has stalled must not block raft once its sender has started another.
func TestReplica_AbortsASupersededSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader := follows(t, noFSM{})
		stalled, _ := io.Pipe()
		defer stalled.Close()
		leader.send(raft.RPC{Reader: stalled, Command: &raft.InstallSnapshotRequest{
			RPCHeader: fromB, SnapshotVersion: 1, Term: 3, LastLogIndex: 20, LastLogTerm: 3,
			Configuration: raft.EncodeConfiguration(voters("a", "b", "c")), ConfigurationIndex: 1, Size: 5,
		}})
		taken := false
		go func() { taken = leader.installs(3, 30)() }()
		synctest.Wait()
		if !taken {
			t.Error("the second snapshot waits for the first")
		}
	})
}
