package lease_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// Replicas join, leave, crash, freeze and are replaced. All shards keep running and stay evenly distributed, with
// few unnecessary moves, and without a gap unless a replica died.
func TestSpread(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, c := range []struct {
		name           string
		pollOnly       bool
		maxHandoverGap time.Duration // the longest time that a shard may be idle during a handover
		shortLife      time.Duration // a lifetime shorter than the default of Shards.Settle
	}{{"a store that can wait and watch", false, 5 * time.Millisecond, 20 * time.Second}, {"a store that can only be listed", true, 2 * time.Second, 2 * time.Second}} {
		t.Run(c.name, func(t *testing.T) {
			withSpreadSim(t, 30, c.pollOnly, func(t *testing.T, w *spreadSim) {
				check := func(what string, maxMoves int, maxGap time.Duration, do func()) {
					t.Helper()
					moves, gap := w.measure(do)
					if moves > maxMoves || gap > maxGap {
						t.Errorf("%s: %d moves and a gap of %v, want %d and %v at most", what, moves, gap, maxMoves, maxGap)
					}
					w.assertBalanced(t, what)
					t.Logf("%s: %d moves, gap %v, %v", what, moves, gap, w.shardCounts())
				}
				check("start", 30, 7*time.Second, func() {
					for range 3 {
						w.startReplica(t, lease.Shards{})
						time.Sleep(time.Second)
					}
				})
				check("one more", 7, c.maxHandoverGap, func() { w.startReplica(t, lease.Shards{}) })
				check("one leaves", 8, c.maxHandoverGap, func() { w.remove(w.replicas[0], false) })
				check("one crashes and comes back", 11, 16*time.Second, func() {
					w.remove(w.replicas[0], true)
					time.Sleep(5 * time.Second)
					w.startReplica(t, lease.Shards{})
				})
				check("one freezes", 22, 16*time.Second, func() {
					w.replicas[0].freeze(30 * time.Second)
					time.Sleep(30 * time.Second)
				})
				check("all are replaced", 32, c.maxHandoverGap, func() {
					for range 3 {
						w.startReplica(t, lease.Shards{})
						time.Sleep(10 * time.Second)
						w.remove(w.replicas[0], false)
					}
				})
				check("a new replica in a crash loop", 2, 16*time.Second, func() {
					for range 5 {
						m := w.startReplica(t, lease.Shards{})
						time.Sleep(c.shortLife)
						w.remove(m, true)
						time.Sleep(10 * time.Second)
					}
				})
				check("the store is briefly unavailable", 0, 0, func() {
					w.unavailable.Store(true)
					for _, m := range w.replicas {
						m.reconnect()
					}
					time.Sleep(8 * time.Second)
					w.unavailable.Store(false)
				})
			})
		})
	}
}

func TestSpread_JoinsAndStopsQuicklyOnAPolledStore(t *testing.T) {
	withSpreadSim(t, 16, true, func(t *testing.T, w *spreadSim) {
		w.measure(func() { w.startReplica(t, lease.Shards{}) })
		for range 3 {
			began := time.Now()
			w.startReplica(t, lease.Shards{})
			for w.shardCounts()[0] < 16/len(w.replicas) && time.Since(began) < time.Minute {
				time.Sleep(100 * time.Millisecond)
			}
			if took := time.Since(began); took > 17*time.Second {
				t.Errorf("replica %d has its share after %v, want 17 s at most", len(w.replicas), took)
			}
		}
		began := time.Now()
		w.remove(w.replicas[0], false)
		if time.Since(began) >= time.Second {
			t.Errorf("a graceful stop took %v, want less than 1 s", time.Since(began))
		}
	})
}

// A replica that learns of changes late still queues for a shard before it is released.
func TestSpread_NoGapOnAFollower(t *testing.T) {
	withSpreadSim(t, 30, false, func(t *testing.T, w *spreadSim) {
		w.measure(func() { w.startReplica(t, lease.Shards{}) })
		w.eventInterval = 100 * time.Millisecond
		_, joins := w.measure(func() { w.startReplica(t, lease.Shards{}) })
		_, leaves := w.measure(func() { w.remove(w.replicas[0], false) })
		if max(joins, leaves) > 3*roundTrip {
			t.Errorf("a gap of %v when a replica joins, and of %v when one leaves", joins, leaves)
		}
	})
}

// If a new replica has seen an old one hold shards, it takes them over without the startup delay when the old one
// stops.
func TestSpread_NoGapWhenAllAreReplacedAtOnce(t *testing.T) {
	withSpreadSim(t, 4, false, func(t *testing.T, w *spreadSim) {
		w.measure(func() { w.startReplica(t, lease.Shards{}) })
		_, gap := w.measure(func() {
			w.startReplica(t, lease.Shards{})
			time.Sleep(time.Second)
			w.remove(w.replicas[0], false)
		})
		if gap > 3*roundTrip {
			t.Errorf("a gap of %v", gap)
		}
	})
}

// A replica that is stopping no longer waits for the shards of another replica that stopped just before it.
func TestSpread_StartsNoShardWhileStopping(t *testing.T) {
	withSpreadSim(t, 30, false, func(t *testing.T, w *spreadSim) {
		first, second := w.startReplica(t, lease.Shards{}), w.startReplica(t, lease.Shards{})
		w.measure(func() { w.startReplica(t, lease.Shards{}) })
		moves, _ := w.measure(func() {
			first.stop()
			time.Sleep(50 * time.Millisecond)
			second.stop()
		})
		if moves != 20 {
			t.Errorf("%d moves, want 20", moves)
		}
	})
}

// A rollout adds 50% more shards. The shards of stopping replicas go directly to the new replicas, so that they need
// not move twice. The minimum would be 150 moves. The test allows more, because the first new replica initially takes
// all new shards.
func TestSpread_MoreShards(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	withSpreadSim(t, 100, false, func(t *testing.T, w *spreadSim) {
		for range 10 {
			w.startReplica(t, lease.Shards{})
		}
		time.Sleep(3 * time.Minute)
		for i := range 50 {
			w.shardNames = append(w.shardNames, fmt.Sprint("new ", i))
		}
		w.addShards(w.shardNames)
		moves, gap := w.measure(func() {
			for range 10 {
				w.startReplica(t, lease.Shards{})
				time.Sleep(10 * time.Second)
				w.remove(w.replicas[0], false)
			}
		})
		if moves > 240 || gap > 50*time.Millisecond {
			t.Errorf("%d moves and a gap of %v", moves, gap)
		}
		w.assertBalanced(t, "after the rollout")
	})
}

// Shard names must not depend on the number of shards. If a partition were named "3" by old replicas and "03" by new
// ones, it would have two holders during a rollout.
func TestNumbered_KeepsNamesWhenThereAreMore(t *testing.T) { // G1
	if few, many := lease.Numbered(8), lease.Numbered(16); !slices.Equal(few, many[:8]) {
		t.Errorf("8 shards are %q, and 16 are %q", few, many)
	}
}

// For ten minutes, replicas join, leave, crash, freeze and lose the store, with overlapping faults. No shard ever
// has two holders, and soon afterwards all shards are running and evenly distributed.
func TestSpread_Chaos(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	random := seed.Rand(t)
	for i := range 3 {
		members, shards := 2+random.IntN(10), 1+random.IntN(120)
		withSpreadSim(t, shards, i%3 == 2, func(t *testing.T, w *spreadSim) {
			for range members {
				w.startReplica(t, lease.Shards{})
			}
			for start := time.Now(); time.Since(start) < 10*time.Minute; {
				time.Sleep(random.Duration(20 * time.Second))
				m := w.replicas[random.IntN(len(w.replicas))]
				switch x := random.IntN(10); {
				case x < 4:
					w.startReplica(t, lease.Shards{})
				case x < 7 && len(w.replicas) > 1:
					w.remove(m, x == 4)
				case x == 7 && m.isRunning():
					m.freeze(random.Duration(40 * time.Second))
				case x == 8:
					w.unavailable.Store(true)
					for _, m := range w.replicas {
						m.reconnect()
					}
					time.Sleep(random.Duration(25 * time.Second))
					w.unavailable.Store(false)
				}
			}
			time.Sleep(5 * time.Minute)
			w.assertBalanced(t, "after ten minutes")
		})
	}
}
