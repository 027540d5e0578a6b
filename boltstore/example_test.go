package boltstore_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
)

// A node with raft-boltdb is used like any other.
func Example() {
	dir, err := os.MkdirTemp("", "raftlease")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	node, err := raftlease.Open(raftlease.Config{
		Dir:      dir,
		Listen:   "127.0.0.1:0",
		Cluster:  raftlease.Alone(),
		LogStore: boltstore.New(),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	g, err := node.Acquire(ctx, "import", "replica 1", time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(g.Owner, "holds", g.Name)
	// Output: replica 1 holds import
}

func ExampleNew() {
	node, err := raftlease.Open(raftlease.Config{
		Dir:      "/var/lib/orders/raftlease",
		Listen:   "127.0.0.1:7400",
		Cluster:  raftlease.Alone(),
		LogStore: boltstore.New(),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
}
