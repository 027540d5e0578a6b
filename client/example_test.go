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

// A process that is no member of the cluster does the nightly report if no other
// one does. Any member can be asked; give as many as there are.
func ExampleConfig() {
	c, err := client.Open(client.Config{
		Addrs:  []string{"10.0.0.1:7600", "10.0.0.2:7600", "10.0.0.3:7600"},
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
		fmt.Println("another process does it")
		return
	case err != nil:
		fmt.Println(err)
		return
	}
	defer c.Release(context.WithoutCancel(ctx), g)
	fmt.Println("token for the resource to compare:", g.Token)
}

// Everything that is wrong is reported at once.
func ExampleOpen() {
	_, err := client.Open(client.Config{
		Addrs:  []string{"10.0.0.1:7600", "10.0.0.2"},
		Limits: lease.Limits{MinTTL: time.Minute, MaxTTL: time.Second},
	})
	fmt.Println(err)
	// Output:
	// invalid argument: Addrs[1] is "10.0.0.2", want host:port with a port of 1 to 65535; Limits is "1m0s to 1s", want within 1ms to 8760h0m0s, the smaller first
}

// What a client can ask for besides, here of a cluster of one.
func ExampleClient() {
	c, end := dialOne()
	defer end()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	g, err := c.AcquireWait(ctx, "import", "replica 1", time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	g, err = c.Renew(ctx, g, time.Minute)
	fmt.Println("renewed:", err)
	fmt.Println("kept:", c.Put(ctx, g, []byte("row 7")))
	r, err := c.Get(ctx, "import")
	fmt.Printf("%s, %v\n", r.Data, err)
	rs, err := c.List(ctx, "")
	fmt.Println(len(rs), err)
	_, index, err := c.GetStale(ctx, "import") // of the member that answers
	fmt.Println(index > 0, err)
	rs, _, err = c.ListStale(ctx, "im")
	fmt.Println(rs[0].Owner, err)
	enough := errors.New("enough")
	err = c.Watch(ctx, "", 0, func(e lease.Event) error {
		fmt.Println(e.Kind, e.Record.Name)
		return enough
	})
	fmt.Println(err)
	fmt.Println("leases are", c.Guarantee())
	// Output:
	// renewed: <nil>
	// kept: <nil>
	// row 7, <nil>
	// 1 <nil>
	// true <nil>
	// replica 1 <nil>
	// state import
	// enough
	// leases are exclusive
}

// What operators do, from anywhere.
func ExampleClient_Status() {
	c, end := dialOne()
	defer end()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	if _, err := c.Acquire(ctx, "job", "dead", time.Hour); err != nil {
		log.Fatal(err)
	}
	s, err := c.Status(ctx, "") // of whichever member answers
	fmt.Println(s.Leader, "leads:", err)
	leader, err := c.Transfer(ctx, "a")
	fmt.Println(leader, "leads:", err)
	_, err = c.Handover(ctx, "job", "nobody")
	fmt.Println("nobody waits:", errors.Is(err, lease.ErrInvalid))
	was, err := c.Break(ctx, "job")
	fmt.Println("taken from", was.Owner, err)
	fmt.Println("the last voter:", errors.Is(c.RemoveMember(ctx, "a"), lease.ErrInvalid))
	fmt.Println(client.Config{Addrs: []string{s.LeaderAddress}}.Validate())
	// Output:
	// a leads: <nil>
	// a leads: <nil>
	// nobody waits: true
	// taken from dead <nil>
	// the last voter: true
	// <nil>
}

// dialOne opens a cluster of one and a client of it, for the examples.
func dialOne() (c *client.Client, end func()) {
	dir, err := os.MkdirTemp("", "raftlease")
	if err != nil {
		log.Fatal(err)
	}
	node, err := raftlease.Open(raftlease.Config{ID: "a", Dir: dir, Listen: "127.0.0.1:0", Cluster: raftlease.Alone()})
	if err != nil {
		log.Fatal(err)
	}
	if c, err = client.Dial(node.Addr()); err != nil {
		log.Fatal(err)
	}
	return c, func() { c.Close(); node.Close(); os.RemoveAll(dir) }
}
