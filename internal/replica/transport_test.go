package replica

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// follows runs "a" on a real store, as a follower that never stands, and returns the transport of its leader "b".
func follows(t *testing.T, trailing uint64) (*Replica, *raft.InmemTransport) {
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
	if r.raft, err = raft.NewRaft(c, noFSM{}, store.Logs, store.Stable, store.Snapshots, trans); err != nil {
		t.Fatal(err)
	}
	trans.start()
	t.Cleanup(func() {
		if err := errors.Join(r.raft.Shutdown().Error(), store.Close()); err != nil {
			t.Error(err)
		}
		trans.end()
	})
	return r, leader
}

// G5, upstream issue 697: a follower has entries that were never committed, and gets a snapshot of the next leader.
// Wherever those entries end, it takes what follows the snapshot, and nothing that follows another entry.
func TestReplica_GoesOnFromASnapshot(t *testing.T) {
	const snapshot, trailing = 20, 16
	for name, end := range map[string]uint64{
		"that is ahead of its log":               snapshot - 1,
		"with which its log ends":                snapshot,
		"within its log":                         snapshot + 1,
		"up to which raft then shortens its log": snapshot + trailing,
	} {
		t.Run(name, func(t *testing.T) {
			r, leader := follows(t, trailing)
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}
			appended := func(term, prev, prevTerm, last uint64) bool {
				t.Helper()
				req := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: prev, PrevLogTerm: prevTerm}
				for i := prev + 1; i <= last; i++ {
					req.Entries = append(req.Entries, &raft.Log{Index: i, Term: term})
				}
				var res raft.AppendEntriesResponse
				if err := leader.AppendEntries("a", "a", req, &res); err != nil {
					t.Fatal(err)
				}
				return res.Success
			}
			if !appended(2, 1, 1, end) {
				t.Fatal("the entries of term 2 were refused")
			}
			var res raft.InstallSnapshotResponse
			if err := leader.InstallSnapshot("a", "a", &raft.InstallSnapshotRequest{
				RPCHeader: header, SnapshotVersion: 1, Term: 3, LastLogIndex: snapshot, LastLogTerm: 3,
				Configuration: raft.EncodeConfiguration(Voters("a", "b", "c")), ConfigurationIndex: 1, Size: 5,
			}, &res, strings.NewReader("state")); err != nil || !res.Success {
				t.Fatalf("snapshot taken: %t, %v", res.Success, err)
			}
			switch {
			case appended(2, snapshot, 3, snapshot+2):
				t.Error("a former leader was followed")
			case appended(3, snapshot, 1, snapshot+2):
				t.Error("entries were taken that follow one of another term")
			case appended(3, snapshot+1, 3, snapshot+2):
				t.Error("entries were taken that follow one which it does not have")
			case !appended(3, snapshot, 3, snapshot):
				t.Error("an append without entries was refused")
			case !appended(3, snapshot, 3, snapshot+2):
				t.Error("the entries behind the snapshot were refused")
			}
			if term, index := r.cfg.Store.Last(); term != 3 || index != snapshot+2 {
				t.Errorf("the log ends with entry %d of term %d, want %d of term 3", index, term, snapshot+2)
			}
		})
	}
}
