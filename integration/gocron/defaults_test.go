package gocronlease

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// The job is shorter than the distance between the replicas' ticks.
func TestLocker_RunsEachTickOnceWithoutOptions(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		every   time.Duration
		offsets []time.Duration
	}{
		"hourly":                       {time.Hour, []time.Duration{0, 20 * ms, 900 * ms}},
		"around a half second":         {time.Hour, []time.Duration{450 * ms, 500 * ms, 550 * ms}},
		"every second":                 {time.Second, []time.Duration{0, 50 * ms, 100 * ms}},
		"every 200 ms, one replica":    {200 * ms, []time.Duration{0}},
		"every 200 ms, three replicas": {200 * ms, []time.Duration{0, 50 * ms, 100 * ms}},
	} {
		t.Run(name, func(t *testing.T) {
			withStoreInVirtualTime(t, func(t *testing.T, store *memstore.Store) {
				var log runLog
				for _, offset := range c.offsets {
					s := startScheduler(t, gocron.WithDistributedLocker(mustNewLocker(t, store, LockerConfig{})))
					defer shutdown(t, s)
					start := gocron.WithStartAt(gocron.WithStartDateTime(time.Now().Add(time.Hour + offset)))
					addJob(t, s, &log, gocron.DurationJob(c.every), func() {
						defer log.recordStart("", 0)()
						time.Sleep(10 * ms)
					}, start)
				}
				time.Sleep(time.Hour + 20*c.every - ms)
				if n := len(log.all()); n != 20 {
					t.Errorf("%d runs for 20 ticks", n)
				}
			})
		})
	}
}

// A service may have a job with its own name for each order.
func TestLocker_LeavesNothingInTheStoreWithoutOptions(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, store *memstore.Store) {
		locker := mustNewLocker(t, store, LockerConfig{})
		for i := range 100 {
			mustUnlock(t, mustLock(t, locker, fmt.Sprint("remind/", i)))
		}
		time.Sleep(2 * tickSpread)
		if left, err := store.List(bg, ""); err != nil || len(left) > 0 {
			t.Errorf("%d records are left; error: %v", len(left), err)
		}
	})
}

// nearbyStore responds to an acquire after 2 ms.
type nearbyStore struct{ lease.Store }

func (s nearbyStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	time.Sleep(2 * time.Millisecond)
	return s.Store.Acquire(ctx, name, owner, ttl)
}

func TestElector_RunsAJobThatStartsImmediatelyOnce(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, store *memstore.Store) {
		var log runLog
		for range 3 {
			elector := mustNewElector(t, nearbyStore{store}, lease.Job{Name: "cron"})
			defer elector.Close()
			s := startScheduler(t, gocron.WithDistributedElector(elector))
			defer shutdown(t, s)
			addJob(t, s, &log, gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), func() { log.recordStart("", 0)() })
		}
		if time.Sleep(time.Hour); len(log.all()) != 1 {
			t.Errorf("%d runs, want 1", len(log.all()))
		}
	})
}
