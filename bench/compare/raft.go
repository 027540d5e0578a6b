package main

import (
	"context"
	"io"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"github.com/raftlease/raftlease/bench/load"
)

func startRaft(ctx context.Context, dir string) (in instance, err error) {
	addrs, err := freeAddrs(members)
	if err != nil {
		return in, err
	}
	all := make([]*raft.Raft, members)
	var founders raft.Configuration
	for i, addr := range addrs {
		founders.Servers = append(founders.Servers, raft.Server{ID: raft.ServerID(addr), Address: raft.ServerAddress(addr)})
		if all[i], err = startRaftMember(dir, addr); err != nil {
			return in, err
		}
	}
	if err := all[0].BootstrapCluster(founders).Error(); err != nil {
		return in, err
	}
	l, err := leaderOf(ctx, all, func(r *raft.Raft) bool { return r.Barrier(patience).Error() == nil })
	return instance{
		version: "hashicorp/raft " + versionOf("github.com/hashicorp/raft") + " on raft-wal " + versionOf("github.com/hashicorp/raft-wal"),
		holder:  func(context.Context, string) (load.Holder, error) { return raftHolder{all[l]}, nil },
	}, err
}

func startRaftMember(dir, addr string) (*raft.Raft, error) {
	dir, err := os.MkdirTemp(dir, "m")
	if err != nil {
		return nil, err
	}
	disk, err := wal.Open(dir)
	if err != nil {
		return nil, err
	}
	cached, err := raft.NewLogCache(1024, disk)
	if err != nil {
		return nil, err
	}
	transport, err := raft.NewTCPTransport(addr, nil, members, patience, io.Discard)
	if err != nil {
		return nil, err
	}
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.NoLegacyTelemetry = raft.ServerID(addr), hclog.NewNullLogger(), true
	c.LeaderLeaseTimeout = c.HeartbeatTimeout      // a busy machine should not depose the leader
	c.BatchApplyCh, c.MaxAppendEntries = true, 256 // all workers can share a flush
	return raft.NewRaft(c, noState{}, cached, disk, raft.NewInmemSnapshotStore(), transport)
}

// raftHolder commits one command of 64 bytes for each call.
type raftHolder struct{ leader *raft.Raft }

func (h raftHolder) Acquire(context.Context, string) error { return h.commit() }
func (h raftHolder) Renew(context.Context) error           { return h.commit() }
func (h raftHolder) Release(context.Context) error         { return h.commit() }
func (h raftHolder) commit() error                         { return h.leader.Apply(make([]byte, 64), 0).Error() }

// noState is a state machine that does nothing, and its snapshot.
type noState struct{}

func (noState) Apply(*raft.Log) any                 { return nil }
func (noState) Snapshot() (raft.FSMSnapshot, error) { return noState{}, nil }
func (noState) Restore(io.ReadCloser) error         { return nil }
func (noState) Persist(s raft.SnapshotSink) error   { return s.Close() }
func (noState) Release()                            {}
