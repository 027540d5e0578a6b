package lease_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// arrive calls request at random times for d, whether or not earlier calls have returned, and waits for them all.
func arrive(perSecond float64, d time.Duration, request func()) {
	random := rand.New(rand.NewPCG(1, 2))
	var requests sync.WaitGroup
	for began := time.Now(); time.Since(began) < d; {
		time.Sleep(time.Duration(random.ExpFloat64() / perSecond * float64(time.Second)))
		requests.Go(request)
	}
	requests.Wait()
}

// Four times as many requests arrive as can be served.
func TestQueue_KeepsServingInASpike(t *testing.T) {
	const warmUp, measured = 2 * time.Second, 4 * time.Second
	for i, c := range []struct {
		slots          int // -1 for RunAll
		work           time.Duration
		oneWay         time.Duration
		maxWait, limit time.Duration
		kinds          []string
	}{
		{0, 100 * time.Millisecond, time.Millisecond, 0, 500 * time.Millisecond, []string{"table"}},
		{0, 100 * time.Millisecond, 3 * time.Millisecond, 500 * time.Millisecond, time.Hour, []string{"table"}},
		{-1, 100 * time.Millisecond, time.Millisecond, 0, 500 * time.Millisecond, tableAndWatched},
		{5, 100 * time.Millisecond, time.Millisecond, 0, 500 * time.Millisecond, tableAndWatched},
		{5, 100 * time.Millisecond, 3 * time.Millisecond, 500 * time.Millisecond, time.Hour, tableAndWatched},
		{5, 350 * time.Millisecond, time.Millisecond, 0, 500 * time.Millisecond, tableAndWatched},
	} {
		onLinks(t, fmt.Sprint(c.slots, ",", c.work, ",", c.maxWait), c.kinds, func(t *testing.T, replica replicaMaker) {
			if i > 2 {
				skipIfShort(t)
			}
			s, _ := replica(c.oneWay)
			capacity := float64(max(c.slots, 1)) / c.work.Seconds()
			var served atomic.Int64
			began := time.Now()
			arrive(4*capacity, warmUp+measured, func() {
				ctx, cancel := context.WithTimeout(bg, c.limit)
				defer cancel()
				var err error
				if c.slots < 0 {
					err = lease.RunAll(ctx, s, lease.Job{}, accounts[:2], func(ctx context.Context, g []lease.Grant) error { return workLasting(c.work)(ctx, g[0]) })
				} else {
					err = lease.Run(ctx, s, lease.Job{Name: "x", Slots: c.slots, MaxWait: c.maxWait}, workLasting(c.work))
				}
				if at := time.Since(began); err == nil && at > warmUp && at < warmUp+measured {
					served.Add(1)
				}
			})
			share := 100 * float64(served.Load()) / measured.Seconds() / capacity
			if t.Logf("%.0f%% of the capacity served", share); share < 70 {
				t.Error("want at least 70%")
			}
		})
	}
}

// A holder keeps the queue alive, with all that it has learned in the spike.
func TestQueue_ServesInOrderAfterASpike(t *testing.T) {
	onLinks(t, "two permits", tableAndWatched, func(t *testing.T, replica replicaMaker) {
		s, _ := replica(time.Millisecond)
		run := func(limit time.Duration, work func(context.Context, lease.Grant) error) error {
			ctx, cancel := context.WithTimeout(bg, limit)
			defer cancel()
			return lease.Run(ctx, s, importPermits(2), work)
		}
		var order []int
		callTogether(t, 4, func(i int) error {
			time.Sleep(time.Duration(i) * 10 * time.Millisecond)
			if i < 3 {
				return run(time.Hour, workLasting([]time.Duration{time.Second / 10, time.Second / 10, time.Minute}[i]))
			}
			arrive(20, 5*time.Second, func() { _ = run(time.Second, workLasting(400*time.Millisecond)) })
			time.Sleep(2 * time.Second)
			callTogether(t, 3, func(i int) error { // the second has only 0.2 s left when its turn comes
				time.Sleep(time.Duration(i) * 400 * time.Millisecond / 2)
				return run([]time.Duration{time.Hour, time.Second, time.Hour}[i], func(ctx context.Context, g lease.Grant) error {
					order = append(order, i)
					return workLasting([]time.Duration{time.Second, 0, 0}[i])(ctx, g)
				})
			})
			return nil
		})
		if !slices.Equal(order, []int{0, 1, 2}) {
			t.Errorf("the callers ran in the order %v", order)
		}
	})
}

// A fixed pool of workers shares permits. In order of arrival, each waits for two thirds of its limit. That is no overload,
// even if some calls hang until their deadline.
func TestQueue_APoolWithinItsLimitNeverGivesUp(t *testing.T) {
	skipIfShort(t)
	random := seed.Rand(t)
	for _, limit := range []string{"MaxWait", "deadline", "deadline and calls that hang"} {
		onLinks(t, limit, tableAndWatched, func(t *testing.T, replica replicaMaker) {
			s, _ := replica(time.Millisecond)
			job, timeout, workers := importPermits(2), 30*time.Second, 20
			switch limit {
			case "MaxWait":
				job.MaxWait, timeout = timeout, time.Hour
			case "deadline and calls that hang":
				workers = 14
			}
			var calls atomic.Int64
			began := time.Now()
			callTogether(t, workers, func(int) error {
				for time.Since(began) < 5*time.Minute {
					work, hangs := 1500*time.Millisecond+random.Duration(time.Second), workers < 20 && calls.Add(1)%50 == 0
					if hangs {
						work = time.Hour
					}
					ctx, cancel := context.WithTimeout(bg, timeout)
					err := lease.Run(ctx, s, job, workLasting(work))
					cancel()
					if err != nil && !hangs {
						return err
					}
				}
				return nil
			})
		})
	}
}

// Workers without a limit keep a queue of 18 s. A request of the same process may wait for 30 s.
func TestQueue_ACallerWithALimitKeepsItsPlace(t *testing.T) {
	skipIfShort(t)
	onLinks(t, "30s", polledAndWatched, func(t *testing.T, replica replicaMaker) {
		s, _ := replica(time.Millisecond)
		job := importPermits(2)
		defer startWorkers(t, s, job, 20, 2*time.Second)()
		time.Sleep(time.Minute)
		job.MaxWait = 30 * time.Second
		for range 10 {
			if err := lease.Run(bg, s, job, workLasting(2*time.Second)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Requests arrive twice as fast as one permit serves them, and wait for at most 10 s.
func TestQueue_AnOverloadedPermitStaysInUse(t *testing.T) {
	skipIfShort(t)
	random := seed.Rand(t)
	for _, replicas := range []int{1, 3} {
		onLinks(t, fmt.Sprint(replicas, " replicas"), polledAndWatched, func(t *testing.T, replica replicaMaker) {
			const work, duration = 3 * time.Second, 15 * time.Minute
			stores := make([]lease.Store, replicas)
			for i := range stores {
				stores[i], _ = replica(time.Millisecond)
			}
			job := importPermits(1)
			job.MaxWait = 10 * time.Second
			var served atomic.Int64
			arrive(2/work.Seconds(), duration, func() {
				if lease.Run(bg, stores[random.IntN(replicas)], job, workLasting(work)) == nil {
					served.Add(1)
				}
			})
			use := 100 * time.Duration(served.Load()) * work / duration
			if t.Logf("in use for %d%% of the time", use); use < 80 {
				t.Error("want at least 80%")
			}
		})
	}
}

// Patient workers keep a queue of 300 ms. The work of requests is slow for a while, which raises the queue's estimate.
func TestQueue_RequestsRecoverBesidePatientWorkers(t *testing.T) {
	onLinks(t, "one permit", tableAndWatched, func(t *testing.T, replica replicaMaker) {
		s, _ := replica(time.Millisecond)
		defer startWorkers(t, s, importPermits(1), 6, 50*time.Millisecond)()
		began := time.Now()
		for time.Since(began) < 20*time.Second {
			work, slow := 50*time.Millisecond, time.Since(began) < 12*time.Second
			if slow {
				work = time.Hour
			}
			ctx, cancel := context.WithTimeout(bg, time.Second)
			err := lease.Run(ctx, s, importPermits(1), workLasting(work))
			cancel()
			if err != nil && !slow {
				t.Fatalf("after %v: %v", time.Since(began), err)
			}
		}
	})
}
