// Package testhook lets this module's tests reach the components of a node from outside the root
// package, without adding to its API.
package testhook

import (
	"context"
	"io"
	"time"

	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/node/dispatch"
	"github.com/raftlease/raftlease/internal/node/monitor"
	"github.com/raftlease/raftlease/internal/node/service"
)

// Parts are the components of an open node.
type Parts struct {
	Config  any    // the raftlease.Config that the node keeps, with its defaults
	Listen  string // the address of its listener
	Store   *raftstore.Store
	Members *membership.Membership
	Peers   *service.Peers
	Calls   *dispatch.Dispatcher
	Monitor *monitor.Monitor

	// Replica and State are nil until the node has joined a cluster.
	Replica *replica.Replica
	State   *state.Machine

	Running               context.Context       // ends when the node begins to stop
	Cancel                func(error)           // ends Running
	Fail                  func(error)           // stops the node as a fatal error would
	CheckSnapshotReadable func(io.Reader) error // checks that this build can read a snapshot
	RemainingGrantDelay   func() time.Duration  // how much longer the cluster waits for the leases of a lost cluster to expire
}

// Of returns the parts of a *raftlease.Node. The root package sets it.
var Of func(node any) Parts
