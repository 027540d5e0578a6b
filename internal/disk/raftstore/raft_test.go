package raftstore

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// countingFSM is a state machine that counts the applied entries.
type countingFSM struct{ applied []byte }

func (c *countingFSM) Apply(*raft.Log) any {
	c.applied = append(c.applied, 'x')
	return nil
}
func (c *countingFSM) Snapshot() (raft.FSMSnapshot, error) { return fsmSnapshot(c.applied), nil }
func (c *countingFSM) Restore(r io.ReadCloser) (err error) {
	c.applied, err = io.ReadAll(r)
	return errors.Join(err, r.Close())
}

type fsmSnapshot []byte

func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
func (fsmSnapshot) Release() {}

// fakePeer sends RPCs to node n1 on behalf of the other members.
type fakePeer struct {
	*raft.InmemTransport
	nodeTransport *raft.InmemTransport
}

func newFakePeer() fakePeer {
	addr, n1 := raft.NewInmemTransport("n1")
	other, asking := raft.NewInmemTransport("b")
	asking.Connect(addr, n1)
	n1.Connect(other, asking)
	return fakePeer{asking, n1}
}

func (o fakePeer) configuration() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"}}}
}

// requestVote requests a vote for a candidate with the newest log. No response counts as a refusal.
func (o fakePeer) requestVote(candidate string, term uint64) (granted bool) {
	var resp raft.RequestVoteResponse
	_ = o.RequestVote("n1", "n1", &raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(candidate), Addr: []byte(candidate)},
		Term:      term, LastLogIndex: 100, LastLogTerm: term - 1, LeadershipTransfer: true,
	}, &resp)
	return resp.Granted
}

// newRaft runs raft over s as node n1. If there are other members, it never starts an election.
func newRaft(t testing.TB, s *Store, fsm raft.FSM, trans raft.Transport, conf raft.Configuration) *raft.Raft {
	t.Helper()
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "n1", hclog.NewNullLogger()
	if len(conf.Servers) > 1 {
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = time.Hour, time.Hour, time.Minute
	}
	if has, err := s.HasState(); err != nil || !has {
		must(t, err, raft.BootstrapCluster(c, s.Logs, s.Stable, s.Snapshots, trans, conf))
	}
	r, err := raft.NewRaft(c, fsm, s.Logs, s.Stable, s.Snapshots, trans)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// After a restart, raft repeats its vote for the same candidate and refuses others in that term. The promised term is
// available before the first request.
func TestStore_RaftKeepsItsVoteAcrossARestart(t *testing.T) {
	dir, o := Directory(t.TempDir()), newFakePeer()
	s := mustOpen(t, dir, Options{})
	r := newRaft(t, s, &countingFSM{}, o.nodeTransport, o.configuration())
	if !o.requestVote("b", 5) || o.requestVote("c", 5) {
		t.Error("term 5: want the vote for b and not for c")
	}
	must(t, r.Shutdown().Error(), s.Close())

	s = mustOpen(t, dir, Options{})
	if got := s.Stable.Promised(); got != 5 {
		t.Errorf("promised after the restart: got %d, want 5", got)
	}
	r = newRaft(t, s, &countingFSM{}, o.nodeTransport, o.configuration())
	if o.requestVote("c", 5) || !o.requestVote("b", 5) {
		t.Error("term 5 after the restart: want the vote for b and not for c")
	}
	if !o.requestVote("c", 6) || s.Stable.Promised() != 6 {
		t.Errorf("term 6: want the vote for c and promised 6, got promised %d", s.Stable.Promised())
	}
	must(t, r.Shutdown().Error(), s.Close())
}

// Case 28: the disk fails or hangs when another member requests a vote. raft refuses the vote and does not panic, even
// if the hung disk recovers after Close.
func TestStore_RaftSurvivesDiskFailureDuringVote(t *testing.T) {
	for _, what := range []string{"fails", "hangs"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, o, failures := &memoryDisk{}, newFakePeer(), make(chan error, 9)
				s := mustOpen(t, disk, Options{OnFailure: func(err error) { failures <- err }})
				r := newRaft(t, s, &countingFSM{}, o.nodeTransport, o.configuration())
				wake := func() {}
				if what == "hangs" {
					gate := blockWrites(disk)
					wake = func() { close(gate) }
				} else {
					disk.beforeWrite = func(string) error { return errIO }
				}
				if o.requestVote("b", 5) {
					t.Error("the vote was granted but not stored")
				}
				if err := <-failures; !errors.Is(err, ErrDisk) {
					t.Errorf("OnFailure got %v, want %v", err, ErrDisk)
				}
				must(t, r.Shutdown().Error())
				if err := s.Close(); errors.Is(err, ErrDisk) != (what == "hangs") {
					t.Errorf("close: got %v, want an error for a write that hangs", err)
				}
				wake()
				synctest.Wait()
				o.nodeTransport.Close()
				o.Close()
			})
		})
	}
}

// Upstream issue 697: a member has uncommitted entries of one leader and receives a snapshot from the next. It must
// continue from the snapshot, also after a restart, and keep no entry that the cluster lacks.
func TestStore_RaftContinuesFromSnapshotAfterDivergedLog(t *testing.T) {
	dir, o := Directory(t.TempDir()), newFakePeer()
	s := mustOpen(t, dir, Options{})
	r := newRaft(t, s, &countingFSM{}, o.nodeTransport, o.configuration())
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}
	appended := func(term, prev, prevTerm uint64, count int) bool {
		t.Helper()
		req := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: prev, PrevLogTerm: prevTerm}
		for i := range count {
			req.Entries = append(req.Entries, &raft.Log{Index: prev + 1 + uint64(i), Term: term, Data: fmt.Append(nil, "of term ", term)})
		}
		var resp raft.AppendEntriesResponse
		must(t, o.AppendEntries("n1", "n1", req, &resp))
		return resp.Success
	}
	if !appended(2, 1, 1, 30) {
		t.Fatal("entries 2 to 31 of term 2 were refused")
	}
	var resp raft.InstallSnapshotResponse
	must(t, o.InstallSnapshot("n1", "n1", &raft.InstallSnapshotRequest{
		RPCHeader: header, SnapshotVersion: 1, Term: 3, LastLogIndex: 20, LastLogTerm: 3,
		Configuration: raft.EncodeConfiguration(o.configuration()), ConfigurationIndex: 1, Size: 5,
	}, &resp, strings.NewReader("state")))
	if !resp.Success || !appended(3, 20, 3, 5) {
		t.Errorf("snapshot installed: %t; want it and entry 21 accepted", resp.Success)
	}
	must(t, r.Shutdown().Error(), s.Close())
	s = mustOpen(t, dir, Options{})
	checkLogRange(t, s.Logs, 20, 25)
	r = newRaft(t, s, &countingFSM{}, o.nodeTransport, o.configuration())
	if !appended(3, 25, 3, 1) {
		t.Error("after a restart entry 26 was refused")
	}
	must(t, r.Shutdown().Error(), s.Close())
}

// The store requests snapshots to bound the log. It retains enough entries that, if the newest snapshot is damaged, the
// previous one and the log yield the same state.
func TestStore_RaftStartsFromTheOlderSnapshotAndTheLog(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	disk := &memoryDisk{}
	_, trans := raft.NewInmemTransport("n1")
	conf := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}}}
	var r atomic.Pointer[raft.Raft]
	// The writer waits for each snapshot. On a busy machine it could otherwise add more entries than the store leaves room for.
	taken := make(chan struct{}, 100)
	s := mustOpen(t, disk, Options{TakeSnapshot: func(trailing uint64) {
		rc := r.Load().ReloadableConfig()
		rc.TrailingLogs = trailing
		if err := errors.Join(r.Load().ReloadConfig(rc), r.Load().Snapshot().Error()); err != nil {
			t.Error(err)
		}
		taken <- struct{}{}
	}})
	fsm := &countingFSM{}
	r.Store(newRaft(t, s, fsm, trans, conf))
	<-r.Load().LeaderCh()
	largest := int64(0)
	for previous := uint64(0); previous < 800; {
		must(t, r.Load().Apply(make([]byte, 60_000), time.Minute).Error())
		_, size := s.log.sizeAfter(0)
		largest = max(largest, size)
		if _, added := s.log.sizeAfter(previous); added >= snapshotLogSize {
			select {
			case <-taken:
			case <-time.After(time.Minute):
				t.Fatalf("no snapshot after %d bytes of entries", added)
			}
			previous = s.snaps.newest().Index
		}
	}
	must(t, r.Load().Shutdown().Error(), s.Close())
	if largest > 6*snapshotLogSize {
		t.Errorf("the log had %d bytes, want at most %d", largest, 6*snapshotLogSize)
	}
	newest := s.snaps.newest()
	disk.files[newest.ID][7] ^= 1
	s = mustOpen(t, disk, Options{})
	if got := s.snaps.newest(); got.Index >= newest.Index || got.Index == 0 {
		t.Fatalf("newest snapshot: got index %d, want one before %d", got.Index, newest.Index)
	}
	again := &countingFSM{}
	r.Store(newRaft(t, s, again, trans, conf))
	<-r.Load().LeaderCh()
	must(t, r.Load().Barrier(time.Minute).Error())
	if len(again.applied) != len(fsm.applied) {
		t.Errorf("applied after the restart: got %d, want %d", len(again.applied), len(fsm.applied))
	}
	must(t, r.Load().Shutdown().Error(), s.Close())
}
