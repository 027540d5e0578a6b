// Command sharer is a replica whose workers keep a semaphore and a name busy, through its own node and through a client of
// another member. tools/check-compat builds it against a release and against the working tree, so it may use only the API of
// the latest release.
//
// It prints a JSON line when a worker gets or gives up a lease, and when a call is refused as invalid.
//
// With -await, it has no such workers. It waits for one lease through its node instead, and once more for each limit that it
// reads from standard input. It prints a line with the result of each wait.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

var (
	id       = flag.String("id", "", "ID of the node")
	dir      = flag.String("dir", "", "its directory")
	listen   = flag.String("listen", "", "its address")
	founders = flag.String("founders", "", "addresses of all nodes, separated by commas")
	member   = flag.String("member", "", "address at which the client starts")
	await    = flag.String("await", "", "name of a lease to wait for")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	cluster := raftlease.Founders(strings.Split(*founders, ",")...)
	node, err := raftlease.Open(raftlease.Config{ID: *id, Dir: *dir, Listen: *listen, Cluster: cluster, Insecure: true})
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if *await != "" {
		go wait(ctx, node, 0)
		go func() {
			for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
				limit, _ := time.ParseDuration(lines.Text())
				wait(ctx, node, limit)
			}
		}()
		<-ctx.Done()
		return nil
	}
	remote, err := client.Open(client.Config{Addrs: []string{*member}, Insecure: true})
	if err != nil {
		return err
	}
	defer remote.Close()

	var workers sync.WaitGroup
	for via, store := range map[string]lease.Store{"node": node, "client": remote} {
		caller := *id + "/" + via
		for i := range 2 {
			worker := fmt.Sprint(caller, "/", i)
			workers.Go(func() { work(ctx, store, caller, "permits", 4, "import") })
			workers.Go(func() { work(ctx, store, caller, "sets", 0, "payer/"+worker, "merchant") })
			// These two workers wait only for each other, so they must both be served even while the stores are unfair.
			workers.Go(func() { work(ctx, store, worker, "own permit", 1, caller) })
			workers.Go(func() { work(ctx, store, worker, "own set", 0, caller+"/a", caller+"/b") })
		}
	}
	workers.Wait()
	return nil
}

// wait waits for the lease of -await, and prints the result.
func wait(ctx context.Context, store lease.Store, limit time.Duration) {
	err := lease.Run(ctx, store, lease.Job{Name: *await, MaxWait: limit}, func(context.Context, lease.Grant) error { return nil })
	result := "granted"
	if errors.Is(err, lease.ErrHeld) {
		result = "held"
	} else if err != nil {
		result = "failed"
	}
	fmt.Printf("the wait with the limit %v is %s: %v\n", limit, result, err)
}

// work keeps holding a permit of the one name, or without slots all names, until ctx ends.
func work(ctx context.Context, store lease.Store, caller, load string, slots int, names ...string) {
	report := func(event map[string]any) {
		event["Caller"], event["Load"] = caller, load
		_ = json.NewEncoder(os.Stdout).Encode(event)
	}
	hold := func(_ context.Context, grants []lease.Grant) error {
		g := grants[len(grants)-1]
		report(map[string]any{"Name": g.Name, "Token": g.Token})
		time.Sleep(time.Duration(max(slots, 1)) * 25 * time.Millisecond)
		report(map[string]any{"Name": g.Name, "Token": g.Token, "Ended": true})
		return nil
	}
	for ctx.Err() == nil {
		var err error
		job := lease.Job{TTL: 5 * time.Second, Slots: slots}
		if slots == 0 {
			err = lease.RunAll(ctx, store, job, names, hold)
		} else {
			job.Name = names[0]
			err = lease.Run(ctx, store, job, func(ctx context.Context, g lease.Grant) error { return hold(ctx, []lease.Grant{g}) })
		}
		if errors.Is(err, lease.ErrInvalid) {
			report(map[string]any{"Error": err.Error()})
			return
		}
		if strings.HasPrefix(load, "own") {
			time.Sleep(10 * time.Millisecond)
		}
	}
}
