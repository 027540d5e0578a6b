package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// pausableMachine is a Machine that a test can pause: Apply blocks while applyGate holds a value, and AttachGranter
// blocks while attachGate does.
type pausableMachine struct {
	noopFSM
	state                 *state.Machine
	granter               atomic.Pointer[granter.Granter]
	applyGate, attachGate chan struct{}
}

func newPausableMachine() *pausableMachine {
	return &pausableMachine{state: state.New("c"), applyGate: make(chan struct{}, 1), attachGate: make(chan struct{}, 1)}
}

func passGate(gate chan struct{}) {
	gate <- struct{}{}
	<-gate
}

func (m *pausableMachine) Apply(log *raft.Log) any {
	passGate(m.applyGate)
	e, err := state.DecodeEntry(log.Data)
	if err != nil {
		return err
	}
	results := m.state.ApplyEntry(log.Index, log.Term, e)
	if g := m.granter.Load(); g != nil {
		g.Applied(log.Term, e, results)
	}
	return results
}

func (m *pausableMachine) AttachGranter(g *granter.Granter) {
	passGate(m.attachGate)
	g.TakeOver(m.state)
	m.granter.Store(g)
}

func (m *pausableMachine) Index() uint64                       { return m.state.Index() }
func (m *pausableMachine) NextToken() uint64                   { return m.state.NextToken() }
func (*pausableMachine) LongestTTL() time.Duration             { return 0 }
func (*pausableMachine) EndReason(uint64) (lease.Reason, bool) { return "", false }

// openSingleVoter opens the only voter "a" of a cluster. It also returns a transport that reaches "a", and an idempotent
// function that closes the replica.
func openSingleVoter(t *testing.T, m Machine) (r *Replica, remote raft.Transport, closeReplica func() error) {
	t.Helper()
	store, err := raftstore.Open(raftstore.Directory(t.TempDir()), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	_, local := raft.NewInmemTransport("a")
	_, other := raft.NewInmemTransport("b")
	other.Connect("a", local)
	operating, stop := context.WithCancel(t.Context())
	r, err = Open(Config{
		Self: "a", Store: store, Transport: local, Machine: m, Peers: unreachablePeers{}, Logger: hclog.NewNullLogger(),
		Timeouts: Timeouts{Silence: time.Second, Commit: time.Second}, Holder: clock.System(), Granter: clock.Monotonic(),
		Quota: granter.Quota{Names: 10, Data: 1024}, Operating: operating,
		Server: func(string) raftstore.Server { return raftstore.Server{} },
	}, []string{"a"})
	if err != nil {
		t.Fatal(err)
	}
	closeReplica = sync.OnceValue(func() error {
		stop()
		return errors.Join(r.Close(time.Minute), store.Close())
	})
	t.Cleanup(func() { _ = closeReplica() })
	time.Sleep(time.Second) // for the election
	return r, other, closeReplica
}

// Case 27, rule 3: if leadership is lost and won again before runGranters reads LeaderCh, the old granter must not keep
// serving.
func TestReplica_NewGranterAfterAnUnnoticedTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newPausableMachine()
		m.attachGate <- struct{}{}
		r, remote, _ := openSingleVoter(t, m)
		first := r.raft.CurrentTerm()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: header, Term: first + 1}
		if err := remote.AppendEntries("a", "a", heartbeat, &raft.AppendEntriesResponse{}); err != nil {
			t.Error(err)
		}
		time.Sleep(5 * time.Second) // b stays silent, so a is elected again
		<-m.attachGate
		time.Sleep(time.Second)
		term := r.raft.CurrentTerm()
		if g := r.servingGranter(); term <= first+1 || g == nil || g.Term() != term {
			t.Errorf("no granter serves in term %d, which follows term %d", term, first)
		}
	})
}

// Close must stop the granter before raft. A stopping raft never reports the outcome of an entry that is committed but
// unapplied, so the granter would wait forever.
func TestReplica_CloseStopsTheGranterBeforeRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newPausableMachine()
		r, _, closeReplica := openSingleVoter(t, m)
		m.applyGate <- struct{}{}
		acquire := granter.Request{Verb: granter.Acquire, Name: "x", Owner: "a", TTL: time.Minute}
		r.Start(async.New(t.Context()), acquire, Local, func(Result, error) {})
		time.Sleep(time.Second)
		closed := make(chan error, 1)
		go func() { closed <- closeReplica() }()
		time.Sleep(time.Second)
		if r.raft.State() == raft.Shutdown {
			t.Error("raft has stopped while the granter waits for an entry")
		}
		<-m.applyGate
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}

// G6: an entry counts as not appended only if raft has certainly not appended it.
func TestRaftLog_ClassifiesApplyErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startLeader(t)
		log := raftLog{r.shim}
		r.raft.AddVoter("b", "b", 0, 0) // b never responds, so nothing commits and the leader steps down
		synctest.Wait()
		if _, err := log.Append(nil)(); !errors.Is(err, granter.ErrTermOver) || errors.Is(err, granter.ErrNotAppended) {
			t.Errorf("an entry in flight when the leader stepped down: got %v, want an unknown outcome", err)
		}
		if _, err := log.Append(nil)(); !errors.Is(err, granter.ErrTermOver) || !errors.Is(err, granter.ErrNotAppended) {
			t.Errorf("an entry proposed to a follower: got %v, want %v", err, granter.ErrNotAppended)
		}
	})
}
