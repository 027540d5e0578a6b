package cluster_test

import (
	"fmt"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// Every replica passes the same addresses, in any order, and uses the result as
// raftlease.Config.Cluster.
func ExampleFounders() {
	addresses := "10.0.0.3:7400, 10.0.0.1:7400, 10.0.0.2:7400" // typically from a flag or the environment
	c := cluster.Founders(addresses)
	fmt.Println(c.Founders())
	// Output: [10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400]
}

// A health check inspects the Status that a node or a client returns.
func ExampleStatus() {
	status := cluster.Status{Members: []cluster.Member{
		{ID: "a", Voter: true, Machine: "host-1", Leader: true},
		{ID: "b", Voter: true, Machine: "host-1"},
		{ID: "c", Voter: true, Machine: "host-2", Silent: 12 * time.Second},
	}}

	for _, m := range status.Members {
		if !m.Up() {
			fmt.Println("member", m.ID, "is down")
		}
	}
	if machine := status.CriticalMachine(); machine != "" {
		fmt.Println("a majority of the voters runs on", machine)
	}
	// Output:
	// member c is down
	// a majority of the voters runs on host-1
}
