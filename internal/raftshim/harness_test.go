package raftshim

import (
	"context"
	"io"
	"math"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	_ "github.com/raftlease/raftlease/test/bubble"
)

type noopFSM struct{}

func (noopFSM) Apply(*raft.Log) any                 { return nil }
func (noopFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, io.EOF }
func (noopFSM) Restore(io.ReadCloser) error         { return nil }

// stubHost is a Host that never knows a leader.
type stubHost struct{ Host }

func (stubHost) Change() <-chan struct{} { return nil }

func (stubHost) Leadership() (string, context.Context) { return "", context.Background() }

func server(id string) raft.Server {
	return raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)}
}

// voters returns the configuration that consists of these voters.
func voters(ids ...string) (c raft.Configuration) {
	for _, id := range ids {
		c.Servers = append(c.Servers, server(id))
	}
	return c
}

// members returns servers with these IDs. An ID that begins with n is a non-voter.
func members(ids ...string) []raft.Server {
	var ss []raft.Server
	for _, id := range ids {
		s := server(id)
		if id[0] == 'n' {
			s.Suffrage = raft.Nonvoter
		}
		ss = append(ss, s)
	}
	return ss
}

// raftConfig returns the configuration of the server "a".
func raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.CommitTimeout = "a", hclog.NewNullLogger(), time.Second
	c.SnapshotThreshold, c.ShutdownOnRemove, c.NoLegacyTelemetry = math.MaxUint64, false, true
	return c
}

// startLeader returns the transport of the server "a", which is the only voter and leads the non-voter "n1". Its raft
// runs on another transport, so that the test alone calls this one.
func startLeader(t *testing.T) *raftTransport {
	t.Helper()
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "a", hclog.NewNullLogger()
	_, inmem := raft.NewInmemTransport("a")
	store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	if err := raft.BootstrapCluster(c, store, store, snaps, inmem, raft.Configuration{Servers: members("a", "n1")}); err != nil {
		t.Fatal(err)
	}
	trans := newRaftTransport(Config{Host: stubHost{}, Running: t.Context()})
	close(trans.started)
	var err error
	if trans.raft, err = raft.NewRaft(c, noopFSM{}, store, store, snaps, inmem); err != nil {
		t.Fatal(err)
	}
	<-trans.raft.LeaderCh()
	if err := trans.raft.Barrier(0).Error(); err != nil {
		t.Fatal(err)
	}
	return trans
}
