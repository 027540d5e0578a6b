package replica

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/consensus/failover"
	"github.com/raftlease/raftlease/internal/consensus/raftshim"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/granter"
)

type noopFSM struct{}

func (noopFSM) Apply(*raft.Log) any                 { return nil }
func (noopFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, io.EOF }
func (noopFSM) Restore(io.ReadCloser) error         { return nil }

// unreachablePeers is a Peers to which no connection can be opened.
type unreachablePeers struct{ Peers }

func (unreachablePeers) Confirm(context.Context, string) (uint64, error) {
	return 0, granter.ErrNotExecuted
}

func (unreachablePeers) Confirmer(done func(uint64, error)) func(*async.Task, string) {
	return func(*async.Task, string) { done(0, granter.ErrNotExecuted) }
}

// startLeader returns the replica "a", which is the only voter and the Raft leader of the non-voter "n1". It runs no
// granter.
func startLeader(t *testing.T) *Replica {
	t.Helper()
	store, err := raftstore.Open(raftstore.Directory(t.TempDir()), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	_, trans := raft.NewInmemTransport("a")
	r := &Replica{log: hclog.NewNullLogger(), changed: make(chan struct{}), cfg: Config{
		Self: "a", Store: store, Transport: trans, Peers: unreachablePeers{}, Operating: t.Context(),
		Timeouts: Timeouts{Silence: time.Second, Commit: time.Second},
		Server:   func(string) raftstore.Server { return raftstore.Server{} },
	}}
	r.ctx, r.cancel = context.WithCancel(t.Context())
	r.leader.ctx, r.leader.cancel = context.WithCancel(r.ctx)
	r.leader.leaderlessTimer = time.NewTimer(leaderlessTimeout)
	conf := r.raftConfig()
	if err := raftshim.Bootstrap(conf, store, trans, raft.Configuration{Servers: members("a", "n1")}); err != nil {
		t.Fatal(err)
	}
	if err := r.startRaft(conf, noopFSM{}); err != nil {
		t.Fatal(err)
	}
	r.wg.Go(r.trackLeader)
	t.Cleanup(func() {
		r.cancel()
		r.wg.Wait()
		if err := errors.Join(r.shim.Shutdown(), store.Close()); err != nil {
			t.Error(err)
		}
	})
	<-r.raft.LeaderCh()
	if err := r.raft.Barrier(0).Error(); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	return r
}

func TestShimHost_PingReportsARefusedConnection(t *testing.T) {
	host := shimHost{&Replica{cfg: Config{Peers: unreachablePeers{}}}}
	ctx, cancel := context.WithCancel(t.Context())
	if err := host.Ping(ctx, "b"); !errors.Is(err, failover.ErrRefused) {
		t.Errorf("got %v, want %v", err, failover.ErrRefused)
	}
	cancel()
	if err := host.Ping(ctx, "b"); err == nil || errors.Is(err, failover.ErrRefused) {
		t.Errorf("a cancelled ping returned %v, want an error that is not a refusal", err)
	}
}
