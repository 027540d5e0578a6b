package kube_test

import (
	"log"
	"os"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/kube"
)

// The replicas of a service in Kubernetes are one cluster. The manifests are in
// deploy/kubernetes.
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
