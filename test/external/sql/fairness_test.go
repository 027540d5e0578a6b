package sqltest

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// Each store is a replica whose two workers rest for less than they hold the lock. A release wakes the local worker, and the others only poll.
func TestLock_ReachesEveryBusyReplica(t *testing.T) {
	random := seed.Rand(t)
	const hold, maxTurns = 400 * time.Millisecond, 300
	forEachDatabase(t, func(t *testing.T, d database) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var turns [3]atomic.Int64
		var workers sync.WaitGroup
		for i := range turns {
			store := d.newStore(t)
			for range 2 {
				workers.Go(func() {
					for ctx.Err() == nil {
						_ = lease.Run(ctx, store, lease.Job{Name: "lock", TTL: 3 * time.Second}, func(ctx context.Context, _ lease.Grant) error {
							if turns[i].Add(1) == maxTurns || min(turns[0].Load(), turns[1].Load(), turns[2].Load()) > 0 {
								stop()
							}
							select {
							case <-time.After(hold):
							case <-ctx.Done():
							}
							return nil
						})
						<-time.After(random.Duration(hold))
					}
				})
			}
		}
		workers.Wait()
		if a, b, c := turns[0].Load(), turns[1].Load(), turns[2].Load(); min(a, b, c) == 0 {
			t.Errorf("the replicas had %d, %d and %d turns", a, b, c)
		}
	})
}
