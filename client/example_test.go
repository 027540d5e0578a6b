package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// A client runs a job under a lease. The example starts a single-node cluster for it to use.
func Example() {
	dir, err := os.MkdirTemp("", "raftlease")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	node, err := raftlease.Open(raftlease.Config{Dir: dir, Listen: "127.0.0.1:0", Cluster: raftlease.Alone()})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	c, err := client.Open(client.Config{Addrs: []string{node.Addr()}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Run waits for the lease, renews it while the function runs, and then releases it.
	job := lease.Job{Name: "nightly-report"}
	err = lease.Run(context.Background(), c, job, func(ctx context.Context, g lease.Grant) error {
		// Stop when ctx ends, and send g.Token with each write to the protected resource.
		fmt.Println("running", g.Name)
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: running nightly-report
}

// A client of a three-member cluster authenticates with a secret and acquires a lease once. This
// example needs a running cluster.
func ExampleConfig() {
	c, err := client.Open(client.Config{
		Addrs:  []string{"10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"},
		Secret: os.Getenv("RAFTLEASE_SECRET"), // from "raftlease secret --client"
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	g, err := c.Acquire(ctx, "nightly report", "host 1, process 4711", 30*time.Second)
	switch {
	case errors.Is(err, lease.ErrHeld):
		fmt.Println("another process holds the lease")
		return
	case err != nil:
		fmt.Println(err)
		return
	}
	defer c.Release(context.WithoutCancel(ctx), g)
	fmt.Println("fencing token:", g.Token)
}

// Open reports every invalid field in one error.
func ExampleOpen() {
	_, err := client.Open(client.Config{
		Addrs:  []string{"10.0.0.1:7400", "10.0.0.2"},
		Limits: lease.Limits{MinTTL: time.Minute, MaxTTL: time.Second},
	})
	fmt.Println(err)
	// Output:
	// invalid argument: Addrs[1] is "10.0.0.2", want host:port with a port of 1 to 65535; Limits is "1m0s to 1s", want a range within 1ms to 8760h0m0s, with MinTTL at most MaxTTL
}

// A client can wait for a lease, renew it, store data with it, and read and watch leases.
func ExampleClient() {
	c, end := dialOne()
	defer end()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	g, err := c.AcquireWait(ctx, "import", "replica 1", time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	renewCtx, endRenewal := context.WithTimeout(ctx, g.Remaining()) // a renewal must not outlast the grant
	renewed, err := c.Renew(renewCtx, g, time.Minute)
	endRenewal()
	if err != nil { // a failed call returns no grant
		log.Fatal(err)
	}
	g = renewed
	fmt.Println("renewed:", err)
	fmt.Println("stored:", c.Put(ctx, g, []byte("row 7")))
	r, err := c.Get(ctx, "import")
	fmt.Printf("%s, %v\n", r.Data, err)
	rs, err := c.List(ctx, "")
	fmt.Println(len(rs), err)
	_, index, err := c.GetStale(ctx, "import") // reads the member's local state
	fmt.Println(index > 0, err)
	rs, _, err = c.ListStale(ctx, "im")
	fmt.Println(rs[0].Owner, err)
	stop := errors.New("stop")
	err = c.Watch(ctx, "", 0, func(e lease.Event) error {
		fmt.Println(e.Kind, e.Record.Name)
		return stop
	})
	fmt.Println(err)
	fmt.Println("leases are", c.Guarantee())
	// Output:
	// renewed: <nil>
	// stored: <nil>
	// row 7, <nil>
	// 1 <nil>
	// true <nil>
	// replica 1 <nil>
	// state import
	// stop
	// leases are exclusive
}

// The administrative calls work through any member.
func ExampleClient_Status() {
	c, end := dialOne()
	defer end()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	if _, err := c.Acquire(ctx, "job", "stuck worker", time.Hour); err != nil {
		log.Fatal(err)
	}
	s, err := c.Status(ctx, "") // from any member
	fmt.Println(s.Leader, "leads:", err)
	leader, err := c.Transfer(ctx, "a")
	fmt.Println(leader, "leads:", err)
	_, err = c.Handover(ctx, "job", "worker 2")
	fmt.Println("worker 2 is not waiting:", errors.Is(err, lease.ErrInvalid))
	was, err := c.Break(ctx, "job")
	fmt.Println("taken from", was.Owner, err)
	fmt.Println("cannot remove the last voter:", errors.Is(c.RemoveMember(ctx, "a"), lease.ErrInvalid))
	fmt.Println(client.Config{Addrs: []string{s.LeaderAddress}}.Validate())
	// Output:
	// a leads: <nil>
	// a leads: <nil>
	// worker 2 is not waiting: true
	// taken from stuck worker <nil>
	// cannot remove the last voter: true
	// <nil>
}

// dialOne starts a single-node cluster and returns a client for it.
func dialOne() (c *client.Client, end func()) {
	dir, err := os.MkdirTemp("", "raftlease")
	if err != nil {
		log.Fatal(err)
	}
	node, err := raftlease.Open(raftlease.Config{ID: "a", Dir: dir, Listen: "127.0.0.1:0", Cluster: raftlease.Alone()})
	if err != nil {
		log.Fatal(err)
	}
	c, err = client.Dial(node.Addr())
	if err != nil {
		log.Fatal(err)
	}
	return c, func() {
		c.Close()
		node.Close()
		os.RemoveAll(dir)
	}
}
