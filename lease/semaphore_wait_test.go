package lease_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// As many callers as there are permits arrive together, as in a fan-out.
func TestSlots_ABurstTakesAllFreePermits(t *testing.T) {
	const permits = 200
	for _, noWait := range []bool{true, false} {
		onLinks(t, fmt.Sprint("NoWait ", noWait), []string{"polled"}, func(t *testing.T, replica replicaMaker) {
			s, link := replica(25 * time.Millisecond)
			job := lease.Job{Name: "x", Slots: permits, NoWait: noWait, MaxWait: 2 * time.Second}
			callTogether(t, permits, func(int) error { return lease.Run(bg, s, job, workLasting(3*time.Second)) })
			if perCaller := link.requests.Load() / permits; perCaller > 10 {
				t.Errorf("%d requests per caller, want at most 10", perCaller)
			}
		})
	}
}

// A process dies while it only waits. It held nothing, so it must delay no other caller.
func TestSlots_ADeadWaiterDelaysNobody(t *testing.T) {
	for _, slots := range []int{1, 2} {
		for _, ttl := range []time.Duration{15 * time.Second, time.Hour} {
			onLinks(t, fmt.Sprint(slots, ",", ttl), polledAndWatched, func(t *testing.T, replica replicaMaker) {
				ctx, cancel := context.WithCancel(t.Context())
				var all sync.WaitGroup
				defer all.Wait()
				defer cancel()
				job := importPermits(slots)
				job.TTL = ttl
				healthy, _ := replica(time.Millisecond)
				dying, link := replica(time.Millisecond)
				for i := range slots {
					all.Go(func() { _ = lease.Run(ctx, healthy, job, workLasting(14*time.Second+time.Duration(i)*2*time.Hour)) })
					time.Sleep(10 * time.Millisecond)
				}
				all.Go(func() { _ = lease.Run(ctx, dying, job, workLasting(0)) })
				time.Sleep(13 * time.Second)
				link.cut.Store(true)
				time.Sleep(2 * time.Second) // a permit is free now
				once := job
				once.NoWait = true
				if err := lease.Run(ctx, healthy, once, workLasting(0)); err != nil {
					t.Errorf("NoWait with a free permit: %v", err)
				}
				began := time.Now()
				if err := lease.Run(ctx, healthy, job, workLasting(0)); err != nil || time.Since(began) > time.Second {
					t.Errorf("waited %v for a free permit; error: %v", time.Since(began).Round(time.Second), err)
				}
			})
		}
	}
}

// Slots goes from 2 to 3 in a rolling update, while an old replica waits. The largest value applies.
func TestSlots_AWaiterWithFewerSlotsBlocksNobody(t *testing.T) {
	onLinks(t, "2 to 3", polledAndWatched, func(t *testing.T, replica replicaMaker) {
		ctx, cancel := context.WithCancel(t.Context())
		var all sync.WaitGroup
		defer all.Wait()
		defer cancel()
		for range 3 {
			s, _ := replica(time.Millisecond)
			all.Go(func() { _ = lease.Run(ctx, s, importPermits(2), workLasting(24*time.Hour)) })
		}
		time.Sleep(time.Minute)
		s, _ := replica(time.Millisecond)
		job := importPermits(3)
		job.MaxWait = time.Hour
		if err := lease.Run(ctx, s, job, workLasting(0)); err != nil {
			t.Error(err)
		}
	})
}

// The store stops answering during a wait, which must still end at MaxWait.
func TestSlots_MaxWaitHoldsInAnOutage(t *testing.T) {
	onLinks(t, "10s", polledAndWatched, func(t *testing.T, replica replicaMaker) {
		holder, _ := replica(time.Millisecond)
		var all sync.WaitGroup
		defer all.Wait()
		all.Go(func() { _ = lease.Run(t.Context(), holder, importPermits(1), workLasting(time.Minute)) })
		time.Sleep(time.Second)
		s, link := replica(time.Millisecond)
		time.AfterFunc(9*time.Second, func() { link.cut.Store(true) })
		job, began := importPermits(1), time.Now()
		job.MaxWait = 10 * time.Second
		_ = lease.Run(t.Context(), s, job, workLasting(0))
		if took := time.Since(began); took > job.MaxWait+100*time.Millisecond {
			t.Errorf("returned after %v, with MaxWait %v", took, job.MaxWait)
		}
	})
}

// Ten processes take turns with one permit, for about 20 s each. Whichever notices the release first may start.
func TestSlots_ManyWaitersNoticeAReleaseSoon(t *testing.T) {
	skipIfShort(t)
	random := seed.Rand(t)
	onLinks(t, "ten", polledAndWatched, func(t *testing.T, replica replicaMaker) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		var busy, runs atomic.Int64
		var workers sync.WaitGroup
		for range 10 {
			s, _ := replica(time.Millisecond)
			workers.Go(func() {
				for ctx.Err() == nil {
					_ = lease.Run(ctx, s, importPermits(1), func(ctx context.Context, g lease.Grant) error {
						began := time.Now()
						defer func() { busy.Add(int64(time.Since(began))); runs.Add(1) }()
						return workLasting(15*time.Second+random.Duration(10*time.Second))(ctx, g)
					})
					_ = workLasting(10*time.Second)(ctx, lease.Grant{})
				}
			})
		}
		workers.Wait()
		gap := (30*time.Minute - time.Duration(busy.Load())) / time.Duration(runs.Load())
		if t.Logf("the permit is free for %v between runs", gap.Round(time.Millisecond)); gap > time.Second {
			t.Error("want at most 1 s")
		}
	})
}

// Two replicas hold both permits for good, and eight wait in Run. Waiting writes nothing and holds nothing.
func TestSlots_WaitingForLongHoldersOnlyReads(t *testing.T) {
	skipIfShort(t)
	onLinks(t, "eight", polledAndWatched, func(t *testing.T, replica replicaMaker) {
		ctx, cancel := context.WithCancel(t.Context())
		var all sync.WaitGroup
		defer all.Wait()
		defer cancel()
		var links []*link
		for range 10 {
			s, link := replica(time.Millisecond)
			links = append(links, link)
			all.Go(func() { _ = lease.Run(ctx, s, importPermits(2), workLasting(24*time.Hour)) })
		}
		time.Sleep(time.Minute)
		var requests int64
		for _, link := range links {
			link.requests.Store(0)
		}
		time.Sleep(10 * time.Minute)
		for _, link := range links {
			requests += link.requests.Load()
		}
		records, err := links[0].List(ctx, "")
		if t.Logf("%d requests in 10 minutes, %d leases", requests, len(records)); requests > 1100 || len(records) != 2 || err != nil {
			t.Errorf("want at most 1,100 requests and 2 leases; error: %v", err)
		}
	})
}
