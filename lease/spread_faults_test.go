package lease_test

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// One shard fails on every replica. The other shards do not move, and a new replica still gets its share of them.
func TestSpread_ShardThatFailsEverywhere(t *testing.T) {
	withSpreadSim(t, 40, false, func(t *testing.T, w *spreadSim) {
		w.failingShard = w.shardNames[0]
		others := func() (lo, hi int) {
			n := w.shardCounts()
			return n[0], n[len(n)-1]
		}
		for range 4 {
			w.startReplica(t, lease.Shards{})
		}
		time.Sleep(7 * time.Minute)
		if lo, hi := others(); lo < 9 || hi > 10 || len(w.idleSince) > 1 {
			t.Errorf("%d to %d each, %d idle", lo, hi, len(w.idleSince))
		}
		moves, _ := w.measure(func() {
			w.startReplica(t, lease.Shards{})
			time.Sleep(7 * time.Minute)
		})
		if lo, hi := others(); lo < 7 || hi > 9 || moves > 8 {
			t.Errorf("%d to %d each after %d moves", lo, hi, moves)
		}
	})
}

// A new replica on which every shard fails causes only a few moves and short gaps.
func TestSpread_ReplicaThatFails(t *testing.T) {
	withSpreadSim(t, 30, false, func(t *testing.T, w *spreadSim) {
		for range 3 {
			w.startReplica(t, lease.Shards{})
		}
		time.Sleep(3 * time.Minute)
		moves, gap := w.measure(func() {
			m := w.startReplica(t, lease.Shards{})
			w.mu.Lock()
			m.failsAllShards = true
			w.mu.Unlock()
			time.Sleep(5 * time.Minute)
		})
		if moves > 10 || gap > 5*time.Second {
			t.Errorf("%d moves, and a shard without work for %v", moves, gap)
		}
	})
}

// When a shard moves, its context is canceled with a HandoverError that names the receiving replica. In the absence of
// failures, the only other cause of a cancellation is a shutdown.
func TestSpread_HandoverNamesTheReceiver(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		why := errors.New("shutting down")
		var mu sync.Mutex
		owners, next := map[string]bool{}, map[string]bool{}
		var all sync.WaitGroup
		replica := func(ctx context.Context) {
			err := lease.Spread(ctx, s, lease.Job{Name: "x"}, lease.Shards{Names: lease.Numbered(4)}, func(ctx context.Context, shard string, g lease.Grant) error {
				mu.Lock()
				owners[path.Dir(g.Owner)] = true
				mu.Unlock()
				<-ctx.Done()
				var to *lease.HandoverError
				mu.Lock()
				defer mu.Unlock()
				switch cause := context.Cause(ctx); {
				case errors.As(cause, &to) && to.Token == g.Token:
					next[to.To] = true
				case !errors.Is(cause, why) && !errors.Is(cause, context.Canceled):
					t.Errorf("ended because %v", cause)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		}
		all.Go(func() { replica(ctx) })
		time.Sleep(time.Minute)
		first, leave := context.WithCancelCause(ctx)
		all.Go(func() { replica(first) })
		time.Sleep(3 * time.Minute)
		leave(why)
		time.Sleep(time.Minute)
		cancel()
		all.Wait()
		if len(owners) != 2 || len(next) != 1 {
			t.Errorf("%d owners, handed over to %v", len(owners), next)
		}
		if all, err := s.List(bg, "x/"); err != nil || len(all) != 0 {
			t.Errorf("left behind: %v, %v", all, err)
		}
	})
}

func TestSpread_Weights(t *testing.T) {
	withSpreadSim(t, 30, false, func(t *testing.T, w *spreadSim) {
		for _, weight := range []int{0, 2, 3} {
			w.startReplica(t, lease.Shards{Weight: weight})
		}
		time.Sleep(5 * time.Minute)
		if n := w.shardCounts(); !slices.Equal(n, []int{5, 10, 15}) {
			t.Errorf("%v shards", n)
		}
	})
}

func TestSpread_BadInput(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		for _, c := range []struct {
			field  string
			store  lease.Store
			job    lease.Job
			shards lease.Shards
		}{
			{"Owner", s, lease.Job{Name: "x", Owner: "a"}, lease.Shards{Names: []string{"a"}}},
			{"NoWait", s, lease.Job{Name: "x", NoWait: true}, lease.Shards{Names: []string{"a"}}},
			{"MaxWait", s, lease.Job{Name: "x", MaxWait: time.Second}, lease.Shards{Names: []string{"a"}}},
			{"store", polledStore{s}, lease.Job{Name: "x"}, lease.Shards{Names: []string{"a"}}},
			{"name", s, lease.Job{}, lease.Shards{Names: []string{"a"}}},
			{"name", s, lease.Job{Name: strings.Repeat("x", 250)}, lease.Shards{Names: []string{"a"}}},
			{"Names", s, lease.Job{Name: "x"}, lease.Shards{}},
			{"Names", s, lease.Job{Name: "x"}, lease.Shards{Names: []string{"a", "b", "a"}}},
			{"Weight", s, lease.Job{Name: "x"}, lease.Shards{Names: []string{"a"}, Weight: -1}},
			{"Settle", s, lease.Job{Name: "x"}, lease.Shards{Names: []string{"a"}, Settle: -1}},
			{"ttl", s, lease.Job{Name: "x", TTL: 100 * time.Millisecond}, lease.Shards{Names: []string{"a"}}}, // rejected by the store
			{"ttl", s, lease.Job{Name: "x", TTL: 48 * time.Hour}, lease.Shards{Names: []string{"a"}}},         // rejected only for the shards' leases
		} {
			ctx, cancel := context.WithTimeout(bg, time.Minute)
			defer cancel()
			err := lease.Spread(ctx, c.store, c.job, c.shards, func(context.Context, string, lease.Grant) error {
				t.Errorf("%s: began", c.field)
				return nil
			})
			if !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), c.field) {
				t.Errorf("%v, want ErrInvalid that names %s", err, c.field)
			}
		}
	})
}

func TestSpread_StoreCloses(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		d := newDrainingStore(s)
		time.AfterFunc(time.Minute, d.drainAndClose)
		n := 0
		err := lease.Spread(bg, d, lease.Job{Name: "x"}, lease.Shards{Names: lease.Numbered(3)}, func(ctx context.Context, _ string, _ lease.Grant) error {
			<-ctx.Done()
			if cause := context.Cause(ctx); !errors.Is(cause, lease.ErrClosed) {
				t.Errorf("ended because %v", cause)
			}
			d.jobsMu.Lock()
			defer d.jobsMu.Unlock()
			n++
			return nil
		})
		if !errors.Is(err, lease.ErrClosed) || !errors.Is(err, errDisk) || n != 3 {
			t.Errorf("%v after %d shards had ended", err, n)
		}
	})
}

// A single instance runs all shards, without a store.
func TestSpread_Disabled(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *faultyStore) {
		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		var mu sync.Mutex
		var ran []string
		err := lease.Spread(ctx, nil, lease.Job{Name: "x", Disabled: true}, lease.Shards{Names: lease.Numbered(3)}, func(ctx context.Context, shard string, _ lease.Grant) error {
			mu.Lock()
			ran = append(ran, shard)
			mu.Unlock()
			<-ctx.Done()
			return nil
		})
		slices.Sort(ran)
		if err != nil || !slices.Equal(ran, []string{"0", "1", "2"}) {
			t.Errorf("%v, ran %v", err, ran)
		}
	})
}

// A TTL of a day slows down nothing except the expiry of a dead replica's leases.
func TestSpread_LongTTL(t *testing.T) {
	for _, pollOnly := range []bool{false, true} {
		withSpreadSim(t, 30, pollOnly, func(t *testing.T, w *spreadSim) {
			w.ttl = 24 * time.Hour
			for range 3 {
				w.startReplica(t, lease.Shards{})
			}
			moves, _ := w.measure(func() { time.Sleep(10 * time.Second) })
			w.assertBalanced(t, "start")
			moved, gap := w.measure(func() { w.remove(w.replicas[0], false) })
			w.assertBalanced(t, "one leaves")
			if moves != 30 || moved != 10 || gap > 4*time.Second {
				t.Errorf("%d and %d moves, gap %v", moves, moved, gap)
			}
		})
	}
}
