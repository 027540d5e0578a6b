// Command client is the plain service with a client and one job. Its arguments are the addresses of all
// nodes and the name of the job.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

func main() {
	store, err := client.Open(client.Config{Addrs: strings.Split(os.Args[1], ","), Secret: os.Getenv("RAFTLEASE_SECRET")})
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
