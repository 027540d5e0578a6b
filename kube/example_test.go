package kube_test

import (
	"log"
	"os"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/kube"
)

// Every replica opens its node with the same configuration. This example must run in a pod;
// deploy/kubernetes has the manifests.
func ExampleCluster() {
	node, err := raftlease.Open(raftlease.Config{ // the same in every replica
		Dir: "/var/lib/raftlease", Listen: ":7400", Secret: os.Getenv("RAFTLEASE_SECRET"),
		Cluster: kube.Cluster("orders"),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
}
