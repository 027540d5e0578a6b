package clustertest_test

// This file compiles the code of the package overview that no other test has.

import (
	"testing"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
)

func _(t *testing.T, newRegistry func(testing.TB) interface{ Replica(string) cluster.Registry }) {
	clustertest.Run(t, "/var/lib/orders", func(t testing.TB) []cluster.Registry {
		r := newRegistry(t) // your implementation, with no record yet
		return []cluster.Registry{r.Replica("a"), r.Replica("b")}
	})
}
