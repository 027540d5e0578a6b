package lease_test

import (
	"context"
	"errors"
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

// queueingStore queues the callers of a semaphore for its first permit, but only while it has room. A list takes 10 ms.
type queueingStore struct {
	*memstore.Store
	fastpath.Offer
	hasRoom                 atomic.Bool
	declined, queued, lists atomic.Int64
}

func newQueueingStore(t *testing.T) *queueingStore {
	s := &queueingStore{Store: memstore.New()}
	t.Cleanup(func() { s.Close() })
	s.Offer = fastpath.NewOffer(s, fastpath.GroupWaiter[lease.Grant](
		func(ctx context.Context, group leasename.Group, owner string, ttl time.Duration) ([]lease.Grant, error) {
			if !s.hasRoom.Load() {
				s.declined.Add(1)
				return nil, &lease.FullError{}
			}
			s.queued.Add(1)
			g, err := s.AcquireWait(ctx, group.All()[0], owner, ttl)
			if ctx.Err() != nil {
				return nil, lease.ErrUnknownOutcome // as on a client
			}
			return []lease.Grant{g}, err
		}))
	return s
}

func (s *queueingStore) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	s.lists.Add(1)
	time.Sleep(10 * time.Millisecond)
	return s.Store.List(ctx, prefix)
}

// A caller that gives up in the store's queue lists the permits, to find one that was granted to it. A list for each of
// 1,000 callers of 1,000 permits costs seconds of CPU.
func TestWaitInStore_CallersThatGiveUpShareTheirLists(t *testing.T) {
	const permits, callers = 100, 100
	synctest.Test(t, func(t *testing.T) {
		s := newQueueingStore(t)
		s.hasRoom.Store(true)
		for _, name := range (leasename.Group{Semaphore: "p", Permits: permits}).All() {
			if _, err := s.Acquire(t.Context(), name, "holder", time.Hour); err != nil {
				t.Fatal(err)
			}
		}
		var waiters sync.WaitGroup
		for range callers {
			waiters.Go(func() {
				if _, err := lease.Lock(t.Context(), s, lease.Job{Name: "p", Slots: permits, MaxWait: time.Second}); !errors.Is(err, lease.ErrHeld) {
					t.Errorf("got %v, want ErrHeld", err)
				}
			})
		}
		time.Sleep(time.Second / 2)
		onArrival := s.lists.Load()
		waiters.Wait()
		time.Sleep(time.Second)
		if atTheEnd := s.lists.Load() - onArrival; atTheEnd < 1 || atTheEnd > 2 {
			t.Errorf("%d lists at the end, want 1 or 2", atTheEnd)
		}
	})
}

// A backlog polls while the store declines, and asks again once per TTL. Its callers keep their order, and only the first of
// them goes to the store's queue.
func TestWaitInStore_DeclinedCallersTryAgain(t *testing.T) {
	for _, getsRoom := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, ctx := newQueueingStore(t), t.Context()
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
			if getsRoom {
				s.hasRoom.Store(true)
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
