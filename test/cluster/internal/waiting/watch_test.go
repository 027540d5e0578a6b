package waiting

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// watchFollowers starts a watch on each follower, and calls report with the time of each event.
func (c *distantCluster) watchFollowers(report func(time.Time)) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context())
	var watching sync.WaitGroup
	for _, n := range c.nodes[1:] {
		watching.Go(func() {
			_ = n.Watch(ctx, "key/", 0, func(e lease.Event) error { // ends with ctx
				if e.Kind != lease.EventSynced {
					report(time.Now())
				}
				return nil
			})
		})
	}
	time.Sleep(time.Second)
	return func() {
		cancel()
		watching.Wait()
	}
}

// The notice follows the append after twice that time, and takes one message.
func TestWatch_OnAFollowerIsPrompt(t *testing.T) {
	withCluster(t, zoneDelay, zoneFlush, func(c *distantCluster) {
		store, events := c.openStore(onLeader), make(chan time.Time, replicas)
		defer c.watchFollowers(func(at time.Time) { events <- at })()
		began := time.Now()
		c.acquire(store, "key/1")
		for range c.nodes[1:] {
			if took, want := (<-events).Sub(began), 3*zoneCommit+zoneDelay; took > want {
				c.Errorf("the event came after %v, want at most %v", took, want)
			}
		}
	})
}

func TestWatch_OnAFollowerDelaysNoLock(t *testing.T) {
	withCluster(t, zoneDelay, zoneFlush, func(c *distantCluster) {
		store := c.openStore(onFollower)
		defer c.watchFollowers(func(time.Time) {})()
		for _, pause := range []time.Duration{0, 20 * time.Millisecond} {
			var locks []time.Duration
			for _, at := range lockInParallel(c.T, store, 1, 1, 40, pause) {
				locks = append(locks, at.locked.Sub(at.asked), at.unlocked.Sub(at.done))
			}
			checkMedian(c.T, "pauses to "+pause.String(), locks, zoneCommit+2*zoneDelay, 0)
		}
	})
}
