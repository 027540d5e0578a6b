package granter

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// Rule 49: each owner makes one call, with overlapping and canceled attempts, under faults and elections. No owner may have two
// permits, and no waiter may stay while all that it needs is free.
func TestAwait_RandomRuns(t *testing.T) {
	runs := 40
	if testing.Short() {
		runs = 4
	}
	for seed := range runs {
		synctest.Test(t, func(t *testing.T) {
			c := &chaosRun{testCluster: newTestCluster(t), rand: rand.New(rand.NewPCG(uint64(seed), 2))}
			c.log.setScript(func(state.Entry) entryFaults {
				return []entryFaults{{refuseWith: errQueueFull}, {failWith: errUnclassified}, {delay: c.randMillis(60)}, {}, {}, {}}[c.randInt(6)]
			})
			c.elect("n1", 1)
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() { c.runElections(ctx) })
			for i := range 6 {
				wg.Go(func() {
					for n := 0; ctx.Err() == nil; n++ {
						c.awaitAndRelease(ctx, fmt.Sprint(i, "/", n))
					}
				})
			}
			for sleep(ctx, 7*time.Millisecond) == nil && !t.Failed() {
				synctest.Wait()
				if fault := checkWaiters(c.leader()); fault != "" {
					t.Errorf("seed %d: %s", seed, fault)
				}
			}
		})
	}
}

func (c *chaosRun) awaitAndRelease(ctx context.Context, owner string) {
	r := permitReq(owner, 2)
	switch c.randInt(6) {
	case 0, 1:
		r = setReq(owner, [][]string{{"a", "b"}, {"b", "a"}, {"b", "c"}, {"c", "a", "b"}}[c.randInt(4)]...)
	case 2:
		r = acquireReq([]string{"a", "b", "p/slot/1"}[c.randInt(3)], owner, ttl)
	}
	r.CallID, r.TTL = 7, 300*time.Millisecond
	var attempts sync.WaitGroup
	for range 1 + c.randInt(3) {
		attempts.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, c.randMillis(400))
			defer cancel()
			_, _ = c.send(ctx, r)
		})
		time.Sleep(time.Millisecond + c.randMillis(30))
	}
	attempts.Wait()
	for l := range c.log.machine.Snapshot().All("") {
		if l.Owner == owner {
			_, _ = c.send(ctx, releaseReq(l.Name, owner, l.Token))
		}
	}
}

func checkWaiters(g *Granter) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.TermOver() {
		return ""
	}
	count := 0
	for _, s := range g.leaseStates {
		count += s.queue.all.Len()
		if !s.live && s.proposedWaiter == nil && s.heapIndex < 0 {
			return fmt.Sprintf("%s is free, has %d waiters and no retry", s.name, s.queue.all.Len())
		}
		if e := s.queue.all.Front(); s.live && !s.expiring && s.proposedWaiter == nil && e != nil && e.Value.(*call).Verb == AwaitPermit {
			return "a waiter for any permit is tied to " + s.name
		}
	}
	one, two := g.findState("p/slot/1"), g.findState("p/slot/2")
	if pool := g.pools["p"]; pool != nil {
		count += pool.queue.all.Len()
		if one == nil || two == nil {
			return "the pool waits while a permit is free"
		}
	}
	if one != nil && two != nil && one.live && two.live && one.owner == two.owner {
		return one.owner + " has two permits"
	}
	if count != g.waiterCount {
		return fmt.Sprintf("%d waiters, but a count of %d", count, g.waiterCount)
	}
	return ""
}
