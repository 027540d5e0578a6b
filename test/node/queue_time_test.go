package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/fastpath"
	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// startRemoteWait starts a blocking acquire of "job" at n, as a remote client would. The returned function waits for
// the grant. The test fails unless the client, which counts from its send time, gets nearly the whole TTL and never
// more (G4).
func startRemoteWait(t *testing.T, n *raftlease.Node) (check func()) {
	const ttl = 3 * time.Second
	done := make(chan struct{})
	go func() {
		defer close(done)
		sent := time.Now()
		request := granter.Request{Verb: granter.Acquire, Name: "job", Owner: "waiter", TTL: ttl, Wait: true}
		a, err := async.Wait(context.Background(), func(task *async.Task, done func(granter.Response, error)) {
			nodetest.Parts(n).Calls.Start(task, request, replica.Remote, func(res replica.Result, err error) { done(res.Response, err) })
		})
		if left := a.QueueTime + a.TTL - time.Since(sent); err != nil || left < ttl-100*time.Millisecond || left > ttl {
			t.Errorf("the grant has %v left, want nearly %v; error: %v", left, ttl, err)
		}
	}()
	return func() { <-done }
}

func TestNode_WaitAtAFollowerThroughALeaderChange(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		held, err := c.Leader().Acquire(nodetest.Context(t), "job", "holder", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		check := startRemoteWait(t, c.Follower())
		time.Sleep(5 * time.Second)
		if _, err := c.Leader().Transfer(nodetest.Context(t), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := c.Leader().Release(nodetest.Context(t), held); err != nil {
			t.Fatal(err)
		}
		check()
	})
}

func TestNode_WaitBeforeTheClusterHasFormed(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		check := startRemoteWait(t, c.Start("a"))
		time.Sleep(5 * time.Second)
		c.Start("b")
		c.Start("c")
		check()
	})
}

// G4: a leader that overstates the queue time does not extend the holder's deadline.
func TestNode_QueueTimeIsAtMostTheTimeInFlight(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		cfg := c.Config("a")
		on, began := c.Host(cfg), time.Now()
		on.Granter = func() time.Duration { return 2 * time.Since(began) }
		n, err := hosted.Open(cfg, on)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		ctx := nodetest.Context(t)
		held, err := n.Acquire(ctx, "job", "holder", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		released := make(chan error, 1)
		time.AfterFunc(10*time.Second, func() { released <- n.Release(ctx, held) })
		g, err := n.AcquireWait(ctx, "job", "waiter", nodetest.TTL)
		if err := errors.Join(err, <-released); err != nil {
			t.Fatal(err)
		}
		if left := g.Remaining(); left > nodetest.TTL {
			t.Errorf("the grant has %v left, more than its TTL of %v", left, nodetest.TTL)
		}
	})
}

// G4: the wait for a permit or a set does not count against the TTL, also through a leader change, and never extends it.
func TestClient_QueueTimeOfAPermitOrASet(t *testing.T) {
	const ttl = 10 * time.Second
	for _, group := range []leasename.Group{{Semaphore: "p", Permits: 1}, {Names: []string{"other", "p/slot/1"}}} {
		nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
			ctx := nodetest.Context(t)
			held, err := c.Leader().Acquire(ctx, "p/slot/1", "holder", time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			leader := c.Leader()
			time.AfterFunc(5*time.Second, func() { _, _ = leader.Transfer(ctx, "") })
			time.AfterFunc(8*time.Second, func() { _ = leader.Release(ctx, held) })
			await, _ := fastpath.For[fastpath.GroupWaiter[lease.Grant]](c.Client(client.Config{Addrs: []string{c.Follower().Addr()}}))
			grants, err := await(ctx, group, "waiter", ttl)
			if err != nil {
				t.Fatal(err)
			}
			for _, g := range grants {
				if left := g.Remaining(); left < ttl-100*time.Millisecond || left > ttl {
					t.Errorf("%s has %v left, want nearly %v", g.Name, left, ttl)
				}
			}
		})
	}
}
