package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
)

// Two replicas try to form a cluster, and only the first succeeds. Then its volume is lost.
// To run real nodes on these registries, pass each one to cluster.Recorded.
func ExampleMemory() {
	ctx := context.Background()
	memory := clustertest.NewMemory(1)
	a, b := memory.Start("10.0.0.1"), memory.Start("10.0.0.2")

	if err := a.Swap(ctx, cluster.Record{}, cluster.Record{Cluster: "formed by a"}); err != nil {
		log.Fatal(err)
	}
	err := b.Swap(ctx, cluster.Record{}, cluster.Record{Cluster: "formed by b"})
	fmt.Println("b was too late:", errors.Is(err, cluster.ErrChanged))
	fmt.Println("cluster:", memory.Record().Cluster)

	place, err := a.Place(ctx, cluster.Replica{})
	if err != nil {
		log.Fatal(err)
	}
	a.End()
	gone, err := b.Gone(ctx, place)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the volume of a is lost:", gone)
	// Output:
	// b was too late: true
	// cluster: formed by a
	// the volume of a is lost: true
}
