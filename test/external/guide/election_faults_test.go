package guide

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// An election calls lead whenever the replica of node n is the leader, until ctx ends.
type election func(ctx context.Context, n *raftlease.Node, lead func(context.Context)) error

var elections = map[string]election{
	"RunLoop": func(ctx context.Context, n *raftlease.Node, lead func(context.Context)) error {
		return stayLeader(ctx, n, n.ID(), func(ctx context.Context, _ lease.Grant) error { lead(ctx); return nil })
	},
	"ported": func(ctx context.Context, n *raftlease.Node, lead func(context.Context)) error {
		return runControllers(ctx, n, lead, func(ctx context.Context) { <-ctx.Done() })
	},
}

// A leader that needs a second to stop is cut off. It has stopped when its successor starts, and leads again later.
// Its node is a Raft follower, because an election would delay the successor.
func TestElection_LeaderStopsBeforeItsSuccessorStarts(t *testing.T) {
	for name, elect := range elections {
		t.Run(name, func(t *testing.T) {
			inSlowCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				var leaders, terms atomic.Int32
				lead := func(ctx context.Context) {
					terms.Add(1)
					if leaders.Add(1) > 1 {
						t.Error("two replicas lead at once")
					}
					<-ctx.Done()
					time.Sleep(time.Second)
					leaders.Add(-1)
				}
				var replicas sync.WaitGroup
				defer replicas.Wait()
				start := func(n *raftlease.Node) (stop func()) {
					ctx, stop := context.WithCancel(t.Context())
					replicas.Go(func() {
						if err := elect(ctx, n, lead); err != nil {
							t.Error(err)
						}
					})
					return stop
				}
				wantTerms := func(want int32, after time.Duration) {
					t.Helper()
					time.Sleep(after)
					if terms.Load() != want || leaders.Load() != 1 {
						t.Errorf("%d leaders after %d terms, want one after %d", leaders.Load(), terms.Load(), want)
					}
				}
				first := c.Follower()
				defer start(first)()
				wantTerms(1, time.Second)
				stopSecond := start(c.Leader())
				defer stopSecond()
				setNodeCut(c, first, true)
				wantTerms(2, 20*time.Second)
				setNodeCut(c, first, false)
				wantTerms(2, 10*time.Second)
				stopSecond()
				wantTerms(3, 5*time.Second)
			})
		})
	}
}

// After a fault, the successor's address is found, even once the former leader has resumed.
func TestElection_FindsTheSuccessorThroughAFault(t *testing.T) {
	forEachHolderFault(t, func(t *testing.T, c *faultyCluster) {
		var replicas sync.WaitGroup
		defer replicas.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		victimCtx, stopVictim := context.WithCancel(ctx)
		replicas.Go(func() {
			_ = stayLeader(victimCtx, c.victim, "http://old", func(ctx context.Context, g lease.Grant) error {
				defer stopVictim()
				if err := c.strike(ctx); err != nil {
					return err
				}
				late, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				wantError(t, c.victim.Put(late, g, []byte("http://old")), lease.ErrLost)
				return nil
			})
		})
		<-c.struck
		replicas.Go(func() {
			_ = stayLeader(ctx, c.healthy, "http://new", func(ctx context.Context, _ lease.Grant) error { <-ctx.Done(); return nil })
		})
		wantSuccessor := func() {
			t.Helper()
			if url, err := findLeader(ctx, c.healthy); url != "http://new" {
				t.Errorf("found %q with error %v, want the successor", url, err)
			}
		}
		time.Sleep(20 * time.Second)
		wantSuccessor()
		<-victimCtx.Done()
		wantSuccessor()
	})
}

// The README promises a takeover after about 10 to 16 s. It takes more than the TTL only if the holder's node was the
// Raft leader, however long before the fault it last renewed.
func TestTakeover_TakesTheDocumentedTime(t *testing.T) {
	for name, want := range map[string]struct {
		holder   func(*nodetest.Cluster) *raftlease.Node
		min, max time.Duration
	}{
		"Raft follower": {(*nodetest.Cluster).Follower, 10 * time.Second, 15 * time.Second},
		"Raft leader":   {(*nodetest.Cluster).Leader, 15 * time.Second, 17 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inSlowCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				var replicas sync.WaitGroup
				defer replicas.Wait()
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				polling := make(chan struct{}, len(c.Nodes))
				start := func(n *raftlease.Node) {
					r := jobs.New(n, jobs.Config{Replica: n.ID()})
					r.Loop("orders/poller", func(ctx context.Context, _ *jobs.Run) error {
						polling <- struct{}{}
						<-ctx.Done()
						return nil
					})
					replicas.Go(func() { _ = r.Run(ctx) })
				}
				holder := want.holder(c)
				start(holder)
				<-polling
				for _, n := range c.Nodes {
					if n != holder {
						start(n)
					}
				}
				time.Sleep(3 * time.Second)
				setNodeCut(c, holder, true)
				failed := time.Now()
				<-polling
				took := time.Since(failed)
				t.Logf("the takeover took %v", took)
				if took < want.min || took > want.max {
					t.Errorf("want a takeover after %v to %v", want.min, want.max)
				}
			})
		})
	}
}
