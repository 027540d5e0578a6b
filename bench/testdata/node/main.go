// Command node is the plain service with a node and one job. Its arguments are the addresses of all
// nodes, the name of the job, its own address and its data directory.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

func main() {
	store, err := raftlease.Open(raftlease.Config{
		Cluster: raftlease.Founders(strings.Split(os.Args[1], ",")...),
		ID:      os.Args[2], Listen: os.Args[3], Dir: os.Args[4], Secret: os.Getenv("RAFTLEASE_SECRET"),
	})
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		log.Fatal(lease.Run(context.Background(), store, lease.Job{Name: os.Args[2]}, func(ctx context.Context, _ lease.Grant) error {
			fmt.Println("running")
			<-ctx.Done()
			return nil
		}))
	}()
	log.Fatal(http.ListenAndServe("127.0.0.1:0", nil))
}
