package raftlease_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

// openSingleNode opens a cluster of one node, for the examples.
func openSingleNode() (node *raftlease.Node, end func()) {
	dir, err := os.MkdirTemp("", "raftlease")
	if err != nil {
		log.Fatal(err)
	}
	node, err = raftlease.Open(raftlease.Config{ID: "a", Dir: dir, Listen: "127.0.0.1:0", Cluster: raftlease.Alone()})
	if err != nil {
		log.Fatal(err)
	}
	return node, func() {
		node.Close()
		os.RemoveAll(dir)
	}
}

func minuteContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), time.Minute)
}

// A service reports the state of its node.
func ExampleNode_Status() {
	node, end := openSingleNode()
	defer end()
	ctx, cancel := minuteContext()
	defer cancel()

	if err := node.Ready(ctx); err != nil { // waits for a leader
		log.Fatal(err)
	}
	s := node.Status()
	fmt.Println(node.ID(), "knows leader", s.Leader, "of", len(s.Members), "member")
	fmt.Println("its address is the member's:", s.Members[0].Address == node.Addr())
	fmt.Println("its leases are", node.Guarantee())
	fmt.Println("closed:", node.Close())
	<-node.Done() // also closed after a fatal error
	fmt.Println("because:", node.Err())
	// Output:
	// a knows leader a of 1 member
	// its address is the member's: true
	// its leases are exclusive
	// closed: <nil>
	// because: <nil>
}

// A configuration can be checked before anything is opened.
func ExampleConfig_Validate() {
	fmt.Println(raftlease.Config{ID: "a b", Dir: "data", Listen: "7400", Cluster: raftlease.Alone()}.Validate())
	// Output:
	// invalid argument: ID is "a b", want 1 to 64 letters, digits, dots, underscores or hyphens; Listen is "7400", want host:port
}

// A second owner waits for the lease. The holder releases it when an operator requests a handover.
func ExampleNode_Handover() {
	node, end := openSingleNode()
	defer end()
	ctx, cancel := minuteContext()
	defer cancel()

	g, err := node.Acquire(ctx, "poller", node.Owner(), time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	next := make(chan lease.Grant)
	go func() {
		g, err := node.AcquireWait(ctx, "poller", "replica b", time.Minute)
		if err != nil {
			log.Fatal(err)
		}
		next <- g
	}()
	handedOver, first := make(chan error), g.Token
	go func() { // Handover fails until the second owner is waiting, and then blocks until the release
		token, err := node.Handover(ctx, "poller", "replica b")
		for errors.Is(err, lease.ErrInvalid) {
			token, err = node.Handover(ctx, "poller", "replica b")
		}
		fmt.Println("handed over with a larger token:", token > first)
		handedOver <- err
	}()
	for g.Wanted() == "" { // lease.Run does this for a job, and ends its context
		renewCtx, stop := context.WithTimeout(ctx, g.Remaining()) // a renewal must not outlast the grant
		renewed, err := node.Renew(renewCtx, g, time.Minute)
		stop()
		if err != nil { // a failed call returns no grant
			log.Fatal(err)
		}
		g = renewed
	}
	fmt.Println("wanted by", g.Wanted())
	if err := node.Release(ctx, g); err != nil {
		log.Fatal(err)
	}
	fmt.Println((<-next).Owner, "has it:", <-handedOver)
	// Unordered output:
	// wanted by replica b
	// handed over with a larger token: true
	// replica b has it: <nil>
}

// An operator ends the grant of a dead holder instead of waiting for its TTL.
func ExampleNode_Break() {
	node, end := openSingleNode()
	defer end()
	ctx, cancel := minuteContext()
	defer cancel()

	if _, err := node.Acquire(ctx, "migration", "a machine that burned down", 24*time.Hour); err != nil {
		log.Fatal(err)
	}
	was, err := node.Break(ctx, "migration")
	fmt.Printf("taken from %q: %v\n", was.Owner, err)
	g, err := node.Acquire(ctx, "migration", "another", time.Minute)
	fmt.Println("a larger token:", g.Token > was.Token, err)
	// Output:
	// taken from "a machine that burned down": <nil>
	// a larger token: true <nil>
}

// A watch reports the current state, and then each change in order.
func ExampleNode_Watch() {
	node, end := openSingleNode()
	defer end()
	ctx, cancel := minuteContext()
	defer cancel()

	g, err := node.Acquire(ctx, "jobs/report", "a", time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	enough := errors.New("enough")
	err = node.Watch(ctx, "jobs/", 0, func(e lease.Event) error {
		fmt.Printf("%s %q\n", e.Kind, e.Record.Name)
		switch e.Kind {
		case lease.EventSynced: // the initial state is complete
			return node.Release(ctx, g)
		case lease.EventReleased:
			return enough
		}
		return nil
	})
	fmt.Println(err)
	// Output:
	// state "jobs/report"
	// synced ""
	// released "jobs/report"
	// enough
}

// List needs a majority. ListStale reads this node's own state, and returns its log index.
func ExampleNode_ListStale() {
	node, end := openSingleNode()
	defer end()
	ctx, cancel := minuteContext()
	defer cancel()

	for _, name := range []string{"report", "poller"} {
		if _, err := node.Acquire(ctx, name, "a", time.Minute); err != nil {
			log.Fatal(err)
		}
	}
	now, err := node.List(ctx, "")
	fmt.Println(len(now), err)
	stale, index, err := node.ListStale(ctx, "po")
	fmt.Println(stale[0].Name, stale[0].Held(), index > 0, err)
	one, _, err := node.GetStale(ctx, "report")
	fmt.Println(one.Owner, err)
	// Output:
	// 2 <nil>
	// poller true true <nil>
	// a <nil>
}

// An operator moves leadership and removes a member.
func ExampleNode_Transfer() {
	nodes, end := openThree()
	defer end()
	ctx, cancel := minuteContext()
	defer cancel()

	a := nodes["a"]
	leader, err := a.Transfer(ctx, "b")
	fmt.Println(leader, "leads:", err)

	fmt.Println("c is removed:", a.RemoveMember(ctx, "c"))
	<-nodes["c"].Done() // it stops by itself
	fmt.Println("and stops:", nodes["c"].Err() != nil)
	// Output:
	// b leads: <nil>
	// c is removed: <nil>
	// and stops: true
}

// Close waits for work that has called Hold.
func ExampleNode_Hold() {
	node, end := openSingleNode()
	defer end()

	drain, done := node.Hold() // lease.Run does this for a job
	go func() {
		<-drain.Done()
		fmt.Println("finishes")
		done()
	}()
	fmt.Println("closed:", node.Close())
	// Output:
	// finishes
	// closed: <nil>
}
