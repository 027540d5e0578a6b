package waiting

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

const (
	zoneDelay  = time.Millisecond
	zoneFlush  = 2 * time.Millisecond
	zoneCommit = 2*zoneDelay + zoneFlush
)

// acrossZones calls f for each route to the leader, with the shortest time in which a write can complete on it.
func acrossZones(t *testing.T, f func(t *testing.T, store lease.Store, bound time.Duration)) {
	for _, r := range allRoutes {
		t.Run(r.name, func(t *testing.T) {
			withCluster(t, zoneDelay, zoneFlush, func(c *distantCluster) {
				f(c.T, c.openStore(r), zoneCommit+time.Duration(r.hops)*2*zoneDelay)
			})
		})
	}
}

type lockTimes struct{ asked, locked, done, unlocked time.Time }

func lockOnce(t *testing.T, store lease.Store, name string, hold time.Duration) (at lockTimes) {
	at.asked = time.Now()
	h, err := lease.Lock(t.Context(), store, lease.Job{Name: name, Logger: newLogger()})
	if err != nil {
		t.Error(err)
		return at
	}
	at.locked = time.Now()
	time.Sleep(hold)
	at.done = time.Now()
	h.Unlock()
	at.unlocked = time.Now()
	return at
}

// lockInParallel lets each worker lock one of the keys repeatedly. It holds the lock, and then rests, for up to pause.
func lockInParallel(t *testing.T, store lease.Store, workers, keys, rounds int, pause time.Duration) []lockTimes {
	random := seed.Rand(t)
	all := make([]lockTimes, workers*rounds)
	var running sync.WaitGroup
	for w := range workers {
		running.Go(func() {
			for i := range rounds {
				time.Sleep(random.Duration(pause + 1))
				all[w*rounds+i] = lockOnce(t, store, fmt.Sprint("key/", w%keys), random.Duration(pause+1))
			}
		})
	}
	running.Wait()
	return all
}

func checkMedian(t *testing.T, what string, times []time.Duration, bound, extra time.Duration) {
	t.Helper()
	slices.Sort(times)
	at := func(percent int) time.Duration {
		return times[(len(times)-1)*percent/100].Round(100 * time.Microsecond)
	}
	t.Logf("%s: median %v, 90%% %v, longest %v; lower bound %v", what, at(50), at(90), at(100), bound)
	if at(50) > bound+extra {
		t.Errorf("%s: want a median of at most %v", what, bound+extra)
	}
}

// Lock and Unlock cost one commit each. With many keys, a call may also wait for the entry that is in flight.
// bench/README.md has the figures that this test and the next print.
func TestDistance_Lock(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: takes thousands of locks")
	}
	acrossZones(t, func(t *testing.T, store lease.Store, bound time.Duration) {
		for _, c := range []struct {
			keys, rounds int
			pause, extra time.Duration
		}{{1, 40, 0, 0}, {1, 40, 10 * time.Millisecond, 0}, {1, 40, 200 * time.Millisecond, 0}, {100, 6, 20 * time.Millisecond, zoneCommit}} {
			var locks, unlocks []time.Duration
			for _, at := range lockInParallel(t, store, c.keys, c.keys, c.rounds, c.pause) {
				locks, unlocks = append(locks, at.locked.Sub(at.asked)), append(unlocks, at.unlocked.Sub(at.done))
			}
			checkMedian(t, fmt.Sprintf("%d keys, pauses to %v, Lock", c.keys, c.pause), locks, bound, c.extra)
			checkMedian(t, fmt.Sprintf("%d keys, pauses to %v, Unlock", c.keys, c.pause), unlocks, bound, c.extra)
		}
	})
}

// A lock changes hands in one commit, if the next holder is already waiting.
func TestDistance_GapBetweenHolders(t *testing.T) {
	acrossZones(t, func(t *testing.T, store lease.Store, bound time.Duration) {
		for _, c := range []struct {
			workers      int
			pause, extra time.Duration
		}{{6, 20 * time.Millisecond, 0}, {2, 0, bound}} {
			all := lockInParallel(t, store, c.workers, 1, 60/c.workers, c.pause)
			slices.SortFunc(all, func(a, b lockTimes) int { return a.locked.Compare(b.locked) })
			var gaps []time.Duration
			for i, at := range all[1:] {
				gaps = append(gaps, at.locked.Sub(all[i].done))
			}
			checkMedian(t, fmt.Sprintf("%d workers, pauses to %v, gap", c.workers, c.pause), gaps, bound, c.extra)
		}
	})
}
