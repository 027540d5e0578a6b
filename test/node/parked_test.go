package node

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/replica"
	"github.com/raftlease/raftlease/test/nodetest"
)

// startRemoteWait lets a client wait for "job" at n. The result checks that the client, which counts
// from its request, gets nearly the whole TTL and never more (G4).
func startRemoteWait(t *testing.T, n *raftlease.Node) (check func()) {
	const ttl = 3 * time.Second
	done := make(chan struct{})
	go func() {
		defer close(done)
		sent := time.Now()
		request := granter.Request{Verb: granter.Acquire, Name: "job", Owner: "waiter", TTL: ttl, Wait: true}
		a, err := async.Wait(context.Background(), func(task *async.Task, done func(granter.Answer, error)) {
			nodetest.Parts(n).Calls.Start(task, request, replica.Remote, func(res replica.Result, err error) { done(res.Answer, err) })
		})
		if left := a.Parked + a.TTL - time.Since(sent); err != nil || left < ttl-100*time.Millisecond || left > ttl {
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
