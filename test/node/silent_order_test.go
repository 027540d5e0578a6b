package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// servedOrder queues one waiter through each store, calls meanwhile, and returns the order in which the waiters get the lock.
func servedOrder(t *testing.T, leader *raftlease.Node, gap time.Duration, meanwhile func(), stores ...lease.Waiter) (order []int) {
	g, err := leader.Acquire(t.Context(), "order", "holder", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	var waiters sync.WaitGroup
	for i, s := range stores {
		waiters.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			g, err := s.AcquireWait(ctx, "order", fmt.Sprint("waiter", i), time.Minute)
			if err != nil {
				t.Error(err)
				return
			}
			order = append(order, i)
			time.Sleep(time.Second)
			_ = s.(lease.Store).Release(ctx, g)
		})
		time.Sleep(gap)
	}
	meanwhile()
	if err := leader.Release(t.Context(), g); err != nil {
		t.Error(err)
	}
	waiters.Wait()
	return order
}

func linkBothWays(network *memnet.Network, a, b string, link memnet.Link) {
	network.SetLink(a, b, link)
	network.SetLink(b, a, link)
}

func wantOrder(t *testing.T, got []int, want ...int) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("served in the order %v, want %v", got, want)
	}
}

func TestSilentMember_IdleStandbyKeepsItsTurn(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: minutes of heartbeats")
	}
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c", "d")
		s.Ready()
		s.AwaitVoters(3)
		leader := s.Leader()
		for id, n := range s.Nodes {
			if n != leader {
				t.Log(id, "votes:", nodetest.IsVoter(leader, id))
				wantOrder(t, servedOrder(t, leader, time.Second, func() { time.Sleep(time.Minute) }, n, leader), 0, 1)
			}
		}
	})
}

func TestSilentMember_ClientOfAFollowerKeepsItsTurn(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Client(client.Config{Addrs: []string{c.Follower().Addr()}})
		wantOrder(t, servedOrder(t, c.Leader(), time.Second, func() { time.Sleep(5 * time.Second) }, remote, c.Leader()), 0, 1)
	})
}

func TestSilentMember_KeepsItsTurnAtANewLeader(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: minutes of heartbeats")
	}
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		for range 6 {
			time.Sleep(3 * time.Second)
			leader := c.Follower()
			if _, err := leader.Transfer(t.Context(), leader.ID()); err != nil {
				t.Fatal(err)
			}
			wantOrder(t, servedOrder(t, c.Leader(), 5*time.Millisecond, func() {}, c.Follower(), leader), 0, 1)
		}
	})
}

// A distant member responds rarely, but is not silent. It can lose one turn after its path has slowed down, when a heartbeat has
// to open a connection; see Detector.connect in package failover.
func TestSilentMember_DistantMemberKeepsItsTurn(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: minutes of heartbeats")
	}
	for _, oneWay := range []time.Duration{40 * time.Millisecond, 450 * time.Millisecond} {
		t.Run(oneWay.String(), func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				leader, far := c.Leader(), c.Follower()
				for _, id := range nodetest.ABC {
					linkBothWays(c.Network, id, far.ID(), memnet.Link{Delay: func() time.Duration { return oneWay }})
				}
				time.Sleep(10 * time.Second)
				lostTurns := 0
				for i := range 10 {
					lostTurns += servedOrder(t, leader, 2*time.Second, func() { time.Sleep(time.Duration(i) * 130 * time.Millisecond) }, far, leader)[0]
					time.Sleep(time.Second)
				}
				if lostTurns > 1 {
					t.Errorf("the distant member lost %d of 10 turns", lostTurns)
				}
			})
		})
	}
}

// The waiter of a member that is cut off is passed over. Its member has given up the leader by then, so it queues again.
func TestSilentMember_IsPassedOverAndServedLater(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		leader, follower := c.Leader(), c.Follower()
		order := servedOrder(t, leader, time.Second, func() {
			linkBothWays(c.Network, leader.ID(), follower.ID(), memnet.Link{Cut: true})
			time.Sleep(1200 * time.Millisecond)
			time.AfterFunc(100*time.Millisecond, func() { c.SetLinks(memnet.Link{}) })
		}, follower, leader, leader)
		wantOrder(t, order, 1, 2, 0)
	})
}
