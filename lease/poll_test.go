package lease_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

func TestPoll_ABriefHolderFailsNoCall(t *testing.T) {
	random := seed.Rand(t)
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		callTogether(t, 3, func(int) (err error) {
			store := &distantStore{CommonStore: s.Store, delay: time.Millisecond}
			for i := 0; i < 300 && err == nil; i++ {
				time.Sleep(random.Duration(300 * time.Millisecond))
				began := time.Now()
				err = lease.Run(bg, store, lease.Job{Name: "x", MaxWait: time.Duration(i%2) * 2 * time.Second}, workFor(20*time.Millisecond))
				if took := time.Since(began); took > time.Second {
					return fmt.Errorf("waited %v for a lock that is held for 20 ms", took)
				}
			}
			return err
		})
	})
}

func TestPoll_AsksShortlyBeforeMaxWaitEnds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		for range 20 {
			holdFor(t, s.Store, "x", 1790*time.Millisecond)
			if err := lease.Run(bg, polledStore{s}, lease.Job{Name: "x", MaxWait: 2 * time.Second}, workFor(0)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestPoll_ALongWaitSettles(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		store := &distantStore{CommonStore: s.Store}
		holdFor(t, s.Store, "x", time.Hour)
		startWaiter(t, store, lease.Job{Name: "x"})
		time.Sleep(time.Minute)
		first := store.requests.Swap(0)
		time.Sleep(500 * time.Second)
		if later := store.requests.Load(); first > 45 || later < 79 || later > 101 {
			t.Errorf("%d requests in the first minute and %d in the next 500 s, want one in 5 to 6.25 s then", first, later)
		}
	})
}

func TestPoll_ThousandsOfWaitersDoNotMultiplyRequests(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const names, period = 5000, 9 * time.Second // time for two requests per name, at the default Poll
	each := func(run func(context.Context, lease.Store, lease.Job, func(context.Context, lease.Grant) error) error) func(context.Context, *testing.T, lease.Store) {
		return func(ctx context.Context, t *testing.T, s lease.Store) {
			callTogether(t, names, func(i int) error {
				_ = run(ctx, s, lease.Job{Name: fmt.Sprint("x/shard/", i)}, failIfCalled(t))
				return nil
			})
		}
	}
	for name, c := range map[string]struct {
		wait        func(context.Context, *testing.T, lease.Store)
		maxRequests int64
	}{
		"loops": {each(lease.RunLoop), 2 * names},
		"locks": {each(lease.Run), 3 * names},
		"shards": {func(ctx context.Context, t *testing.T, s lease.Store) {
			_ = lease.Spread(ctx, s, lease.Job{Name: "x", Poll: 5 * time.Second}, lease.Shards{Names: lease.Numbered(names)},
				func(ctx context.Context, _ string, g lease.Grant) error { return failIfCalled(t)(ctx, g) })
		}, 2*names + 20},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				for i := range names {
					holdFor(t, s.Store, fmt.Sprint("x/shard/", i), time.Hour)
				}
				store := &distantStore{CommonStore: s.Store}
				ctx, cancel := context.WithTimeout(bg, period)
				defer cancel()
				c.wait(ctx, t, store)
				if got := store.requests.Load(); got < names || got > c.maxRequests {
					t.Errorf("%d requests, want %d to %d", got, names, c.maxRequests)
				}
			})
		})
	}
}

// A process that exits after MaxWait cannot release what an interrupted acquire was granted.
func TestPoll_StartsNoEarlyPollThatMaxWaitWouldInterrupt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		holdFor(t, s.Store, "x", time.Hour)
		store := &distantStore{CommonStore: s.Store, delay: 300 * time.Millisecond} // completes a call after its context ends
		for range 20 {
			began := time.Now()
			_ = lease.Run(bg, store, lease.Job{Name: "x", MaxWait: 2 * time.Second}, failIfCalled(t))
			if took := time.Since(began); took != 2*time.Second {
				t.Fatalf("returned after %v, so a request was in flight", took)
			}
		}
	})
}
