package replica

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	_ "github.com/raftlease/raftlease/test/bubble"
)

type noFSM struct{}

func (noFSM) Apply(*raft.Log) any                 { return nil }
func (noFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, io.EOF }
func (noFSM) Restore(io.ReadCloser) error         { return nil }

// leads returns the replica "a", the only voter, which leads "n1".
func leads(t *testing.T) *Replica {
	t.Helper()
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "a", hclog.NewNullLogger()
	_, trans := raft.NewInmemTransport("a")
	store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	if err := raft.BootstrapCluster(c, store, store, snaps, trans, raft.Configuration{Servers: members("a", "n1")}); err != nil {
		t.Fatal(err)
	}
	r := &Replica{}
	var err error
	if r.raft, err = raft.NewRaft(c, noFSM{}, store, store, snaps, trans); err != nil {
		t.Fatal(err)
	}
	<-r.raft.LeaderCh()
	if err := r.raft.Barrier(0).Error(); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestReplica_AppendsWhenTheyAreDue(t *testing.T) {
	change := func(ids ...string) []byte {
		return raft.EncodeConfiguration(raft.Configuration{Servers: members(ids...)})
	}
	for _, c := range []struct {
		name   string
		to     string
		entry  raft.Log // the first that is not committed yet
		behind bool     // it is committed
		now    bool
	}{
		{name: "a voter gets everything", to: "a", now: true},
		{name: "one without a vote waits for the commit", to: "n1"},
		{name: "and not for what is committed", to: "n1", behind: true, now: true},
		{name: "so does one that is no member", to: "stranger"},
		{name: "one that gets a vote is needed for that", to: "n1", now: true,
			entry: raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{server("a"), server("n1")}})}},
		{name: "one that loses its vote waits, though raft has not used the change yet", to: "a",
			entry: raft.Log{Type: raft.LogConfiguration, Data: change("n1")}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := leads(t)
				e := c.entry
				e.Term, e.Index = r.raft.CurrentTerm(), r.raft.CommitIndex()+1
				if c.behind {
					e.Index--
				}
				due := make(chan error, 1)
				began := time.Now()
				go func() {
					due <- r.untilDue(c.to, &raft.AppendEntriesRequest{Term: e.Term, Entries: []*raft.Log{&e}})
				}()
				time.Sleep(time.Second)
				select {
				case err := <-due:
					if err != nil || !c.now {
						t.Errorf("sent before it was committed: %v", err)
					}
				default:
					if c.now {
						t.Error("held back")
					}
					if err := r.raft.Apply(nil, 0).Error(); err != nil {
						t.Fatal(err)
					}
					if err := <-due; err != nil || time.Since(began) > time.Second+2*commitLook {
						t.Errorf("sent %v after it was committed: %v", time.Since(began)-time.Second, err)
					}
				}
				if err := r.raft.Shutdown().Error(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// An append that waits keeps nobody from closing, and is not sent by a leader that was
// deposed: its entry may be replaced.
func TestReplica_AppendsNothingInALaterTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := leads(t)
		term, next := r.raft.CurrentTerm(), r.raft.CommitIndex()+1
		req := &raft.AppendEntriesRequest{Term: term - 1, Entries: []*raft.Log{{Index: next - 1, Term: term - 1}}}
		if err := r.untilDue("n1", req); !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("entries of an earlier term: %v, want %v", err, raft.ErrLeadershipLost)
		}
		due := make(chan error, 1)
		go func() {
			due <- r.untilDue("n1", &raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{{Index: next, Term: term}}})
		}()
		time.Sleep(time.Second)
		if err := r.raft.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		if err := <-due; !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("raft has stopped: %v, want %v", err, raft.ErrLeadershipLost)
		}
	})
}

// silentPeer votes and answers heartbeats, and takes no entries.
type silentPeer struct{ *raft.InmemTransport }

func (silentPeer) RequestVote(_ raft.ServerID, _ raft.ServerAddress, q *raft.RequestVoteRequest, res *raft.RequestVoteResponse) error {
	res.Term, res.Granted = q.Term, true
	return nil
}

func (silentPeer) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	if res.Success = true; len(q.Entries) > 0 {
		return io.EOF
	}
	return nil
}

// heldTerm takes a second to store a term above 2.
type heldTerm struct{ *raft.InmemStore }

func (s heldTerm) SetUint64(key []byte, term uint64) error {
	if term > 2 {
		time.Sleep(time.Second)
	}
	return s.InmemStore.SetUint64(key, term)
}

// counted ends the replication of a raft that has tried more than most appends.
type counted struct {
	*raftTransport
	tried *atomic.Int32
	most  int32
}

func (c counted) AppendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	if c.tried.Add(1) > c.most {
		res.Term = q.Term + 1
		return nil
	}
	return c.raftTransport.AppendEntries(id, at, q, res)
}

// A leader is stopped while it hands over to a server that lacks entries, and its main loop is still busy. raft
// then repeats the append without its own pauses.
func TestReplica_DoesNotSpinWhenItStopsInATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, own := raft.NewInmemTransport("a")
		_, other := raft.NewInmemTransport("b")
		other.Connect("a", own)
		r := &Replica{log: hclog.NewNullLogger(), ctx: t.Context(), cfg: Config{Self: "a", Transport: silentPeer{own},
			Timeouts: Timeouts{Heartbeat: time.Second, Election: time.Second, LeaderLease: time.Second, Commit: time.Second}}}
		c, trans := r.raftConfig(), counted{newRaftTransport(r), new(atomic.Int32), 10_000}
		c.PreVoteDisabled = true
		store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		err := raft.BootstrapCluster(c, store, store, snaps, own, Voters("a", "b"))
		if err == nil {
			r.raft, err = raft.NewRaft(c, noFSM{}, store, heldTerm{store}, snaps, trans)
		}
		if err != nil {
			t.Fatal(err)
		}
		trans.start()
		defer trans.end()
		<-r.raft.LeaderCh()
		r.raft.LeadershipTransferToServer("b", "b")
		time.Sleep(100 * time.Millisecond)
		go other.RequestVote("a", "a", &raft.RequestVoteRequest{RPCHeader: fromB, Term: 3, LeadershipTransfer: true}, &raft.RequestVoteResponse{})
		synctest.Wait()
		if err := r.raft.Shutdown().Error(); err != nil || trans.tried.Load() > trans.most {
			t.Errorf("stopped with %v after more than %d appends", err, trans.tried.Load()-1)
		}
		time.Sleep(time.Minute) // for the request to give up
	})
}
