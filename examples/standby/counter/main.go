// Counter is the smallest server with standbys. It counts the requests that it has
// served since it became active, and logs that number once a minute.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/jobs/standby"
	"github.com/raftlease/raftlease/sqlstore"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	table := sqlstore.Config{CreateTable: true}
	store, err := table.Connect(ctx, "pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer store.Close()

	local := http.NewServeMux() // each replica serves these routes itself
	replica := standby.New(store, start, standby.Config{
		Name:   "counter/server",
		Runner: jobs.Config{URL: os.Getenv("OWN_URL")}, // such as http://10.0.0.7:8080
		Local:  local,
	})
	local.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) {
		if !replica.Ready() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	return replica.Run(ctx)
}

// start runs whenever this replica has acquired the lease. Load your state here.
func start(ctx context.Context, _ *jobs.Run) (http.Handler, func(), error) {
	var count atomic.Int64
	mux := http.NewServeMux()
	mux.HandleFunc("POST /count", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, count.Add(1))
	})

	var background sync.WaitGroup
	background.Go(func() {
		for {
			select {
			case <-time.After(time.Minute):
				log.Println("requests:", count.Load())
			case <-ctx.Done(): // this replica steps down, or has lost the lease
				return
			}
		}
	})
	return mux, background.Wait, nil // the lease is released after Wait has returned
}
