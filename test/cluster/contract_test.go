//go:build unix

package cluster

import (
	"testing"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
)

// The whole store contract, through clients of three node processes. Each client prefers a different node.
func TestProcesses_ContractThroughClients(t *testing.T) {
	c := startCluster(t, nil, "a", "b", "c")
	leasetest.Suite{
		Open: func(testing.TB) lease.Store { return c.client("a", "b") },
		Others: func(testing.TB, lease.Store) []lease.Store {
			return []lease.Store{c.client("b", "c"), c.client("c", "a")}
		},
		Patience: waitLimit,
	}.Run(t)
}
