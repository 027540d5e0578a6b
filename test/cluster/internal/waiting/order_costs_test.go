package waiting

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// wasteGrant waits for the lock, and works until its deadline interrupts it.
func wasteGrant(t *testing.T, s lease.Store, limit time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	lease.Run(ctx, s, orderJob(0), workFor(time.Hour))
}

// wasteGrants starts an overload after limit, if the lock is held now. Three callers get it in turn, and work until their
// deadlines. A fourth would still be the oldest waiter in the overload, and decide how much time the others need.
func wasteGrants(t *testing.T, s lease.Store, limit time.Duration) {
	var callers sync.WaitGroup
	end := time.Now().Add(limit)
	for before := 40 * time.Millisecond; before >= 0; before -= 20 * time.Millisecond {
		callers.Go(func() { wasteGrant(t, s, time.Until(end)-before) })
		time.Sleep(25 * time.Millisecond) // callers within one round trip reach the queue in any order
	}
	callers.Wait()
}

// Workers that use most of their limit all succeed in strict order. One stuck holder must not end that for good.
func TestOrderCosts_PoolRecovers(t *testing.T) {
	for name, test := range map[string]struct {
		delay   time.Duration
		workers int
		lock    bool
	}{
		"two thirds of the limit": {delay: time.Millisecond, workers: 9},
		"nine tenths, with Lock":  {delay: time.Millisecond, workers: 12, lock: true},
		"slow commits":            {delay: 5 * time.Millisecond, workers: 7},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, test.delay, test.delay, func(c *distantCluster) {
				run, began := lease.Run, time.Now()
				if test.lock {
					run = lockAndWork
				}
				var early, late atomic.Int64
				var workers sync.WaitGroup
				for i := range test.workers {
					workers.Go(func() {
						for time.Since(began) < 8*time.Second {
							switch err := run(c.Context(), c.nodes[i%replicas], orderJob(300*time.Millisecond), workFor(20*time.Millisecond)); {
							case err != nil && time.Since(began) < 6*time.Second:
								early.Add(1)
							case err != nil:
								late.Add(1)
							}
						}
					})
				}
				time.Sleep(100 * time.Millisecond)
				wasteGrant(c.T, c.nodes[0], 600*time.Millisecond)
				workers.Wait()
				if late.Load() > 1 {
					c.Errorf("%d failures at first, and still %d later", early.Load(), late.Load())
				}
			})
		})
	}
}

// Each worker's wait and work add up to its limit, so it releases just after that although nothing has cut its work off.
func TestOrderCosts_PoolThatFinishesAtItsLimit(t *testing.T) {
	finishWork := func(context.Context, lease.Grant) error { time.Sleep(101 * time.Millisecond); return nil }
	for name, run := range map[string]runFunc{"Run": lease.Run, "Lock": lockAndWork} {
		withCluster(t, 100*time.Microsecond, 100*time.Microsecond, func(c *distantCluster) {
			var workers sync.WaitGroup
			for _, n := range c.nodes {
				workers.Go(func() {
					for range 20 {
						ctx, cancel := context.WithTimeout(c.Context(), 300*time.Millisecond)
						if err := run(ctx, n, orderJob(0), finishWork); err != nil {
							c.Errorf("%s: %v", name, err)
						}
						cancel()
					}
				})
			}
			workers.Wait()
		})
	}
}

// Even right after wasted grants, the first waiter keeps its turn in these cases.
func TestOrderCosts_AfterWastedGrants(t *testing.T) {
	for name, test := range map[string]struct{ first, second, left time.Duration }{
		"before a patient one":       {400 * time.Millisecond, time.Minute, 35 * time.Millisecond},
		"before one without a limit": {400 * time.Millisecond, 0, 35 * time.Millisecond},
		"with seconds left":          {20 * time.Second, 20 * time.Second, 2 * time.Second},
		"with over half left":        {time.Second, time.Second, 600 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 5*time.Millisecond, 5*time.Millisecond, func(c *distantCluster) {
				var callers sync.WaitGroup
				served := make(chan string, 2)
				wait := func(who string, maxWait time.Duration) {
					lease.Run(c.Context(), c.nodes[0], orderJob(maxWait), func(context.Context, lease.Grant) error { served <- who; return nil })
				}
				callers.Go(func() { lease.Run(c.Context(), c.nodes[0], orderJob(0), workFor(100*time.Millisecond)) })
				time.Sleep(50 * time.Millisecond)
				callers.Go(func() { wasteGrants(c.T, c.nodes[0], time.Second+test.first-test.left) })
				time.Sleep(time.Second)
				callers.Go(func() { wait("first", test.first) })
				time.Sleep(test.first - test.left - 50*time.Millisecond)
				wait("second", test.second)
				callers.Wait()
				if who := <-served; who != "first" {
					c.Errorf("the %s waiter went first", who)
				}
			})
		})
	}
}
