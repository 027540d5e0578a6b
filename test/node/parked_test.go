package raftlease

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
)

// startRemoteWait lets a client wait for "job" at n. The result checks that the client, which counts
// from its request, gets nearly the whole TTL and never more (G4).
func startRemoteWait(t *testing.T, n *Node) (check func()) {
	const ttl = 3 * time.Second
	done := make(chan struct{})
	go func() {
		defer close(done)
		sent := time.Now()
		request := granter.Request{Verb: granter.Acquire, Name: "job", Owner: "waiter", TTL: ttl, Wait: true}
		a, err := async.Wait(context.Background(), func(task *async.Task, done func(granter.Answer, error)) { served{n}.pass(task, request, done) })
		if left := a.Parked + a.TTL - time.Since(sent); err != nil || left < ttl-100*time.Millisecond || left > ttl {
			t.Errorf("the grant has %v left, want nearly %v; error: %v", left, ttl, err)
		}
	}()
	return func() { <-done }
}

func TestNode_WaitAtAFollowerThroughALeaderChange(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		held, err := c.leader().Acquire(testContext(t), "job", "holder", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		check := startRemoteWait(t, c.follower())
		time.Sleep(5 * time.Second)
		if _, err := c.leader().Transfer(testContext(t), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := c.leader().Release(testContext(t), held); err != nil {
			t.Fatal(err)
		}
		check()
	})
}

func TestNode_WaitBeforeTheClusterHasFormed(t *testing.T) {
	inMemory(t, abc, func(t *testing.T, c *testCluster) {
		check := startRemoteWait(t, c.start("a"))
		time.Sleep(5 * time.Second)
		c.start("b")
		c.start("c")
		check()
	})
}
