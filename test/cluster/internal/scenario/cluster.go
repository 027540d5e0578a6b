package scenario

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// OpenCluster opens a healthy cluster in which node 0 leads, for scenarios that bring their own load. On the returned
// network, each node's host has the name of its ID. Call it in a testing/synctest bubble, and close the nodes, even after
// an error.
func OpenCluster(ctx context.Context, nodes int, writeTime time.Duration, logger *slog.Logger) ([]*raftlease.Node, *memnet.Network, error) {
	s := Scenario{sites: make([]int, nodes), writeTimes: slices.Repeat([]time.Duration{writeTime}, nodes)}
	r := &run{Scenario: s, network: newNetwork(s), logger: logger}
	err := r.startCluster(ctx)
	return r.nodes, r.network.Network, err
}
