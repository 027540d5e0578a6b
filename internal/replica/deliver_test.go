package replica

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// scripted is the leader "b" of "a".
type scripted struct {
	t      *testing.T
	trans  *raft.InmemTransport
	commit uint64
}

var fromB = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}

// appends sends the entries of term behind prev, up to last, and reports whether they were taken.
func (l *scripted) appends(term, prev, prevTerm, last uint64) bool {
	l.t.Helper()
	req := &raft.AppendEntriesRequest{RPCHeader: fromB, Term: term, PrevLogEntry: prev, PrevLogTerm: prevTerm, LeaderCommitIndex: l.commit}
	for i := prev + 1; i <= last; i++ {
		req.Entries = append(req.Entries, &raft.Log{Index: i, Term: term})
	}
	var res raft.AppendEntriesResponse
	if err := l.trans.AppendEntries("a", "a", req, &res); err != nil {
		l.t.Fatal(err)
	}
	return res.Success
}

// installs sends a snapshot that ends with an entry of term, and reports whether it was taken.
func (l *scripted) installs(term, index uint64) bool {
	var res raft.InstallSnapshotResponse
	return l.trans.InstallSnapshot("a", "a", &raft.InstallSnapshotRequest{
		RPCHeader: fromB, SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(Voters("a", "b", "c")), ConfigurationIndex: 1, Size: 5,
	}, &res, strings.NewReader("state")) == nil && res.Success
}

const trailing = 16

// follows runs "a" on a real store, as a follower that never stands.
func follows(t *testing.T, fsm raft.FSM) (*Replica, *scripted) {
	t.Helper()
	store, err := raftstore.Open(raftstore.Directory(t.TempDir()), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	_, own := raft.NewInmemTransport("a")
	_, leader := raft.NewInmemTransportWithTimeout("b", time.Minute)
	leader.Connect("a", own)
	r := &Replica{log: hclog.NewNullLogger(), cfg: Config{Self: "a", Store: store, Transport: own,
		Timeouts: Timeouts{Heartbeat: time.Hour, Election: time.Hour, LeaderLease: time.Minute, Commit: time.Second}}}
	c, trans := r.raftConfig(), newRaftTransport(r)
	c.TrailingLogs = trailing
	if err := bootstrap(c, store, own, []string{"a", "b", "c"}); err != nil {
		t.Fatal(err)
	}
	if r.raft, err = raft.NewRaft(c, fsm, store.Logs, store.Stable, store.Snapshots, trans); err != nil {
		t.Fatal(err)
	}
	trans.start()
	t.Cleanup(func() {
		if err := errors.Join(r.raft.Shutdown().Error(), store.Close()); err != nil {
			t.Error(err)
		}
		trans.end()
	})
	return r, &scripted{t: t, trans: leader}
}

// G5, upstream issue 697: a follower has entries that were never committed, and gets a snapshot of the next leader.
// Wherever those entries end, it takes what follows the snapshot, and nothing that follows another entry.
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
			if !leader.appends(2, 1, 1, end) || !leader.installs(3, snapshot) {
				t.Fatal("the entries of term 2 or the snapshot were refused")
			}
			switch {
			case leader.appends(2, snapshot, 3, snapshot+2):
				t.Error("a former leader was followed")
			case leader.appends(3, snapshot, 1, snapshot+2):
				t.Error("entries were taken that follow one of another term")
			case leader.appends(3, snapshot+1, 3, snapshot+2):
				t.Error("entries were taken that follow one which it does not have")
			case !leader.appends(3, snapshot, 3, snapshot):
				t.Error("an append without entries was refused")
			case !leader.appends(3, snapshot, 3, snapshot+2):
				t.Error("the entries behind the snapshot were refused")
			}
			if term, index := r.cfg.Store.Last(); term != 3 || index != snapshot+2 {
				t.Errorf("the log ends with entry %d of term %d, want %d of term 3", index, term, snapshot+2)
			}
		})
	}
}

// G5: a snapshot whose sender has given up on it may come after a newer one. raft would go back to it, and panic
// over the entries between the two.
func TestReplica_DoesNotGoBackToALateSnapshot(t *testing.T) {
	r, leader := follows(t, noFSM{})
	if !leader.installs(3, 40) {
		t.Fatal("the newer snapshot was refused")
	}
	leader.installs(3, 20)
	if leader.commit = 42; !leader.appends(3, 40, 3, 42) || r.raft.AppliedIndex() != 42 {
		t.Errorf("applied up to %d, want 42", r.raft.AppliedIndex())
	}
	if !leader.installs(3, 40) {
		t.Error("the newest snapshot was refused when it was sent again")
	}
}

// G1: a snapshot whose last entry the log has changes nothing (the paper, figure 13). raft would go back to its
// members, and count votes by those although the log has later ones.
func TestReplica_KeepsItsMembersOverASnapshotThatItHas(t *testing.T) {
	r, leader := follows(t, noFSM{})
	req := &raft.AppendEntriesRequest{RPCHeader: fromB, Term: 3, PrevLogEntry: 20, PrevLogTerm: 3, Entries: []*raft.Log{
		{Index: 21, Term: 3, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(Voters("a", "b", "c", "d"))},
	}}
	var res raft.AppendEntriesResponse
	if !leader.appends(3, 1, 1, 20) || leader.trans.AppendEntries("a", "a", req, &res) != nil || !res.Success {
		t.Fatal("the entries were refused")
	}
	if !leader.installs(3, 20) {
		t.Error("the snapshot was refused")
	}
	if got := r.Members().Voters(); got != 4 {
		t.Errorf("got %d voters, want 4", got)
	}
}

// failsOnce is a machine whose first restore fails.
type failsOnce struct {
	noFSM
	failed bool
}

func (f *failsOnce) Restore(io.ReadCloser) error {
	if !f.failed {
		f.failed = true
		return io.ErrUnexpectedEOF
	}
	return nil
}

// G5: a snapshot that is in the store but not in the machine is installed again.
func TestReplica_RestoresASnapshotThatFailed(t *testing.T) {
	r, leader := follows(t, &failsOnce{})
	if leader.installs(3, 20) || !leader.installs(3, 20) || r.raft.AppliedIndex() != 20 {
		t.Errorf("applied up to %d, want 20 at the second try", r.raft.AppliedIndex())
	}
}
