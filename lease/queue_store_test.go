package lease_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/fastpath"
	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// upgradingStore queues the callers of a semaphore with one permit, but only once it is upgraded.
type upgradingStore struct {
	*memstore.Store
	fastpath.Offer
	upgraded         atomic.Bool
	declined, queued atomic.Int64
}

func newUpgradingStore(t *testing.T) *upgradingStore {
	s := &upgradingStore{Store: memstore.New()}
	t.Cleanup(func() { s.Close() })
	s.Offer = fastpath.NewOffer(s, fastpath.GroupWaiter[lease.Grant](
		func(ctx context.Context, group leasename.Group, owner string, ttl time.Duration) ([]lease.Grant, error) {
			if !s.upgraded.Load() {
				s.declined.Add(1)
				return nil, &lease.FullError{}
			}
			s.queued.Add(1)
			g, err := s.AcquireWait(ctx, group.All()[0], owner, ttl)
			return []lease.Grant{g}, err
		}))
	return s
}

// A backlog polls while the store declines, and asks again once per TTL. Its callers keep their order, and only the first of
// them goes to the store's queue.
func TestWaitInStore_DeclinedCallersTryAgain(t *testing.T) {
	for _, upgrade := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, ctx := newUpgradingStore(t), t.Context()
			job := lease.Job{Name: "p", Slots: 1, TTL: 10 * time.Second}
			held, err := s.Acquire(ctx, "p/slot/1", "holder", time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			var callers sync.WaitGroup
			served := make(chan int, 20)
			for i := range cap(served) {
				callers.Go(func() {
					if err := lease.Run(ctx, s, job, func(context.Context, lease.Grant) error { served <- i; return nil }); err != nil {
						t.Error(err)
					}
				})
				time.Sleep(time.Second)
			}
			time.Sleep(4 * job.TTL)
			if n := s.declined.Load(); n < 4 || n > 7 {
				t.Errorf("%d calls were declined in 6 TTLs", n)
			}
			if upgrade {
				s.upgraded.Store(true)
				time.Sleep(2 * job.TTL)
				if n := s.queued.Load(); n != 1 {
					t.Errorf("%d callers wait in the store, want 1", n)
				}
			}
			if err := s.Release(ctx, held); err != nil {
				t.Error(err)
			}
			callers.Wait()
			var order []int
			for range len(served) {
				order = append(order, <-served)
			}
			if !slices.IsSorted(order) {
				t.Errorf("served in the order %v", order)
			}
		})
	}
}
