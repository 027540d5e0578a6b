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

type noFSM struct{}

func (noFSM) Apply(*raft.Log) any                 { return nil }
func (noFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, io.EOF }
func (noFSM) Restore(io.ReadCloser) error         { return nil }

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

// members makes servers, those whose id begins with n without a vote.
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

// leads returns the replica "a", the only voter, which leads "n1".
func leads(t *testing.T) *raftTransport {
	t.Helper()
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "a", hclog.NewNullLogger()
	_, trans := raft.NewInmemTransport("a")
	store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	if err := raft.BootstrapCluster(c, store, store, snaps, trans, raft.Configuration{Servers: members("a", "n1")}); err != nil {
		t.Fatal(err)
	}
	r := newRaftTransport(Config{Host: stubHost{}, Running: t.Context()})
	close(r.started)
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
