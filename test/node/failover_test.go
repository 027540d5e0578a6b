package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// G3, G5: a leader that closes transfers leadership. Calls in flight at the other nodes succeed, and no grant is
// lost.
func TestNode_CloseIsInvisibleToTheOthers(t *testing.T) {
	t.Parallel()
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		leader := c.Leader()
		others := []*raftlease.Node{}
		for _, n := range c.Nodes {
			if n != leader {
				others = append(others, n)
			}
		}
		ctx, stop := context.WithCancel(nodetest.Context(t))
		defer stop()
		var wg sync.WaitGroup
		var mu sync.Mutex
		longest, renewals := time.Duration(0), 0
		for i := range 8 {
			n := others[i%2]
			g := nodetest.Acquire(t, n, fmt.Sprint("job ", i), "owner")
			wg.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
					start := time.Now()
					next, err := n.Renew(ctx, g, nodetest.TTL)
					if ctx.Err() != nil {
						return
					}
					if err != nil || next.Check() != nil {
						t.Errorf("renew at node %s while the leader closes: %v, %v", n.ID(), err, next.Check())
						return
					}
					mu.Lock()
					longest, renewals = max(longest, time.Since(start)), renewals+1
					mu.Unlock()
					g = next
				}
			})
		}
		c.Eventually("some renewals", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return renewals > 50
		})
		c.Close(leader)
		next := c.Leader()
		mu.Lock()
		before := renewals
		mu.Unlock()
		c.Eventually("more renewals", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return renewals > before+50
		})
		stop()
		wg.Wait()
		t.Logf("%s handed over to %s: %d renewals, the longest took %v", leader.ID(), next.ID(), renewals, longest)
	})
}

// Renewals are served from memory: ten thousand add no log entry. An election does add one, so the test retries if
// the term changes.
func TestNode_RenewalsWriteNothing(t *testing.T) {
	t.Parallel()
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		var grants []lease.Grant
		for i := range 100 {
			grants = append(grants, nodetest.Acquire(t, c.Leader(), fmt.Sprint("job ", i), "owner"))
		}
		for try := range 5 {
			c.Eventually("everything is applied everywhere", func() bool {
				want := c.Leader().Status().LastIndex
				for _, n := range c.Nodes {
					if s := n.Status(); s.AppliedIndex != want || s.LastIndex != want {
						return false
					}
				}
				return true
			})
			leader := c.Leader()
			before := leader.Status()
			renewAll(t, grants, 100, leader, c.Follower())
			after := leader.Status()
			if after.Term != before.Term {
				t.Logf("try %d: the leader changed, from term %d to %d", try, before.Term, after.Term)
				continue
			}
			if after.LastIndex != before.LastIndex {
				t.Errorf("the log grew by %d entries, want 0", after.LastIndex-before.LastIndex)
			}
			return
		}
		t.Error("the leader changed in every try")
	})
}

// renewAll renews each grant several times, at the nodes in turn.
func renewAll(t *testing.T, grants []lease.Grant, times int, nodes ...*raftlease.Node) {
	t.Helper()
	ctx := nodetest.Context(t)
	var wg sync.WaitGroup
	for i, g := range grants {
		n := nodes[i%len(nodes)]
		wg.Go(func() {
			for range times {
				var err error
				g, err = n.Renew(ctx, g, nodetest.TTL)
				if err != nil {
					t.Errorf("renew: %v", err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// Under load one log entry carries many commands.
func TestNode_PacksCommands(t *testing.T) {
	t.Parallel()
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx := nodetest.Context(t)
		leader, follower := c.Leader(), c.Follower()
		before := leader.Status().LastIndex
		const callers, each = 64, 20
		var wg sync.WaitGroup
		for i := range callers {
			n := []*raftlease.Node{leader, follower}[i%2]
			wg.Go(func() {
				for j := range each {
					if _, err := n.Acquire(ctx, fmt.Sprint(i, "/", j), "owner", nodetest.TTL); err != nil {
						t.Errorf("acquire: %v", err)
						return
					}
				}
			})
		}
		wg.Wait()
		entries := leader.Status().LastIndex - before
		t.Logf("%d grants in %d entries", callers*each, entries)
		if entries > callers*each/2 {
			t.Errorf("%d grants took %d entries, want far fewer", callers*each, entries)
		}
	})
}

// G1, G2, G5: every acknowledged write survives a restart of all nodes, and tokens keep increasing.
func TestNode_KeepsGrantsOverARestart(t *testing.T) {
	t.Parallel()
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx := nodetest.Context(t)
		held := nodetest.Acquire(t, c.Nodes["a"], "held", "holder")
		if err := c.Nodes["b"].Put(ctx, held, []byte("checkpoint")); err != nil {
			t.Fatal(err)
		}
		for _, n := range []*raftlease.Node{c.Nodes["a"], c.Nodes["b"], c.Nodes["c"]} {
			c.Close(n)
		}
		for id := range c.Peers {
			c.Start(id)
		}
		c.Ready()
		r, err := c.Nodes["c"].Get(ctx, "held")
		if err != nil || r.Owner != "holder" || r.Token != held.Token || string(r.Data) != "checkpoint" {
			t.Fatalf("after the restart: %+v, %v", r, err)
		}
		if _, err := c.Nodes["a"].Acquire(ctx, "held", "another", nodetest.TTL); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("acquire what another holds: %v, want %v", err, lease.ErrHeld)
		}
		if g := nodetest.Acquire(t, c.Nodes["b"], "other", "another"); g.Token <= held.Token {
			t.Errorf("token %d after %d", g.Token, held.Token)
		}
	})
}

// G3: a process that closes and reopens its node may still use its earlier grants, so no other owner gets them before
// their TTL has passed.
func TestNode_ReopenKeepsEarlierGrants(t *testing.T) {
	t.Parallel()
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx := nodetest.Context(t)
		n := c.Follower()
		own := n.Owner()
		g, err := n.Acquire(ctx, "job", own, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		c.Close(n)
		again := c.Start(n.ID())
		if again.Owner() == own {
			t.Errorf("owner is %q in both runs", own)
		}
		if err := again.Ready(ctx); err != nil {
			t.Fatal(err)
		}
		if _, err := again.Acquire(ctx, "job", again.Owner(), nodetest.TTL); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("acquire what the former run has: %v, want %v", err, lease.ErrHeld)
		}
		if err := g.Check(); err != nil {
			t.Error(err)
		}
		if err := again.Release(ctx, g); err != nil { // any caller with the grant may release it
			t.Fatal(err)
		}
		nodetest.Acquire(t, again, "job", again.Owner())
	})
}

// G6: without a majority, calls fail as not executed or with an unknown outcome, and never as refused.
func TestNode_WithoutAMajority(t *testing.T) {
	t.Parallel()
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		leader := c.Leader()
		g := nodetest.Acquire(t, leader, "job", "owner")
		for _, n := range []*raftlease.Node{c.Nodes["a"], c.Nodes["b"], c.Nodes["c"]} {
			if n != leader {
				c.Close(n)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_, err := leader.Renew(ctx, g, nodetest.TTL)
		if errors.Is(err, lease.ErrLost) || (!errors.Is(err, lease.ErrUnavailable) && !errors.Is(err, lease.ErrUnknownOutcome)) {
			t.Errorf("renew: %v, want unavailable or unknown", err)
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("renew: %v, want also %v", err, context.DeadlineExceeded)
		}
		t.Log(err)
		if _, err := leader.Get(ctx, "job"); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("get: %v, want %v", err, lease.ErrUnavailable)
		}
		if r, index, err := leader.GetStale(context.Background(), "job"); err != nil || r.Token != g.Token || index == 0 {
			t.Errorf("stale read: %+v at %d, %v", r, index, err)
		}
	})
}

func TestNode_Transfer(t *testing.T) {
	t.Parallel()
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx := nodetest.Context(t)
		for _, to := range []string{"a", "b", "c", "c"} {
			got, err := c.Nodes["b"].Transfer(ctx, to)
			if err != nil || got != to {
				t.Fatalf("transfer to %s: %q, %v", to, got, err)
			}
			nodetest.Acquire(t, c.Nodes["a"], "job", "owner")
		}
		before := c.Leader()
		got, err := before.Transfer(ctx, "")
		if err != nil || got == before.ID() || got == "" {
			t.Errorf("transfer to any voter: %q, %v", got, err)
		}
		if _, err := c.Nodes["a"].Transfer(ctx, "nobody"); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("transfer to an unknown node: %v, want %v", err, lease.ErrInvalid)
		}
	})
}
